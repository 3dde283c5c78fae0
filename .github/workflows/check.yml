# The checks that need neither root nor a cluster. .ci/run has all that must pass before a merge.
name: check

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      # make lint also builds with the oldest supported Rust, where rustup has it.
      - run: rustup toolchain install "$(sed -n 's/^MSRV = //p' Makefile)" --profile minimal
      - run: make lint
      - run: cargo test --locked
