name: rust
description: Installs one fixed version of Rust, so that a new release's lints fail no unrelated change.

runs:
  using: composite
  steps:
    - shell: bash
      env:
        VERSION: 1.100.1
      # The lab runs as root, who has no rustup. So the toolchain's own programs are named too.
      run: |
        rustup toolchain install "$VERSION" --profile minimal --component clippy,rustfmt
        rustup default "$VERSION"
        echo "RUST_BIN=$(rustc --print sysroot)/bin" >>"$GITHUB_ENV"
