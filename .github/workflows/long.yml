# The parts of make test-long, each on a machine of its own.
name: long

on:
  schedule:
    - cron: "17 2 * * 6"
  workflow_dispatch:

permissions:
  contents: read

env:
  LAB_MIRROR: ${{ vars.LAB_MIRROR || 'http://ftp.debian.org/debian' }}

jobs:
  long:
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    strategy:
      fail-fast: false
      matrix:
        part:
          - test-agent test-properties
          - lab-scenarios SHARDS=1/6
          - lab-scenarios SHARDS=2/6
          - lab-scenarios SHARDS=3/6
          - lab-scenarios SHARDS=4/6
          - lab-scenarios SHARDS=5/6
          - lab-scenarios SHARDS=6/6
          - lab-campaigns
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
          # The upgrades build the previous release.
          fetch-depth: 0
      - uses: ./.github/actions/rust
      - uses: mamba-org/setup-micromamba@v2
      - run: sudo git config --system --add safe.directory "$PWD"
      - run: sudo env "PATH=$RUST_BIN:$PATH" make ${{ matrix.part }} "LAB_MIRROR=$LAB_MIRROR"
      - if: failure()
        run: |
          sudo tar --create --gzip --file evidence.tar.gz --ignore-failed-read --directory target/lab \
            failures campaign scenarios.jsonl image.log
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: evidence-${{ strategy.job-index }}
          path: evidence.tar.gz
