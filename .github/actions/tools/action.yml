name: tools
description: What `cargo xtask test` expects of a machine besides Debian and Python. It installs the rest itself.
runs:
  using: composite
  steps:
    - uses: dtolnay/rust-toolchain@1.100.1
      with:
        components: clippy, rustfmt, llvm-tools
        targets: wasm32-unknown-unknown
    # The variable outranks rust-toolchain.toml, so a new release of Rust brings no new lints.
    - run: echo RUSTUP_TOOLCHAIN=1.100.1 >>"$GITHUB_ENV"
      shell: bash
    # The checkout belongs to the runner's user, and the container runs as root.
    - run: git config --global --add safe.directory '*'
      shell: bash
    - uses: taiki-e/install-action@v2
      with:
        tool: cargo-nextest
    - uses: actions/setup-node@v4
      with:
        node-version: 26
    - uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
