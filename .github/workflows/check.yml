# What must pass before a merge, as in .ci/run.
name: check

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

env:
  LAB_MIRROR: ${{ vars.LAB_MIRROR || 'http://ftp.debian.org/debian' }}

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: ./.github/actions/rust
      - run: make lint
      - run: cargo test --locked

  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: ./.github/actions/rust
      - run: sudo env "PATH=$RUST_BIN:$PATH" make test "LAB_MIRROR=$LAB_MIRROR"
      - if: failure()
        run: |
          sudo tar --create --gzip --file evidence.tar.gz --ignore-failed-read --directory target/lab \
            failures campaign scenarios.jsonl image.log
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: evidence
          path: evidence.tar.gz
