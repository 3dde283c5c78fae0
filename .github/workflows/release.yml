# Builds the packages and their checksums for a tag, and attaches them to a draft of its release.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  packages:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    env:
      LAB_MIRROR: ${{ vars.LAB_MIRROR || 'http://ftp.debian.org/debian' }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: The tag is the version of the sources
        run: test "$GITHUB_REF_NAME" = "v$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml)"
      - uses: ./.github/actions/rust
      - run: rustup target add aarch64-unknown-linux-gnu
      - run: sudo env "PATH=$RUST_BIN:$PATH" make test-packages "LAB_MIRROR=$LAB_MIRROR"
      - uses: actions/upload-artifact@v4
        with:
          name: packages
          path: target/portable/packages
          if-no-files-found: error

  # Only this job may write, and it runs none of the project's code.
  draft:
    needs: packages
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: packages
      - run: sha256sum --check SHA256SUMS
      - env:
          GH_TOKEN: ${{ github.token }}
        run: |
          gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --draft --verify-tag \
            --title "pgbaton ${GITHUB_REF_NAME#v}" --notes "See CHANGELOG.md before an upgrade." ./*
