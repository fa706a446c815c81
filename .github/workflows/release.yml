# Builds what a release consists of, as artifacts. It publishes nothing.
name: release
on:
  push:
    tags: ["v*"]
  workflow_dispatch:
permissions:
  contents: read
defaults:
  run:
    shell: bash
env:
  RUSTUP_TOOLCHAIN: 1.100.1
  MACOSX_DEPLOYMENT_TARGET: "11.0"
jobs:
  native:
    strategy:
      fail-fast: false
      matrix:
        include:
          - { name: linux-x86_64, runner: ubuntu-24.04, target: x86_64-unknown-linux-gnu }
          - { name: linux-aarch64, runner: ubuntu-24.04-arm, target: aarch64-unknown-linux-gnu }
          - { name: macos-aarch64, runner: macos-15, target: aarch64-apple-darwin }
          - { name: macos-x86_64, runner: macos-15-intel, target: x86_64-apple-darwin }
          - { name: windows-x86_64, runner: windows-2022, target: x86_64-pc-windows-msvc }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 180
    env:
      # Both are called orrery, so on Windows one command would write their symbols to one file.
      BUILD: for package in orrery-cli orrery-capi; do cargo build --locked --release --target ${{ matrix.target }} -p "$package" || exit; done
    steps:
      # The programs include text files, which must be the same everywhere.
      - run: git config --global core.autocrlf false
      - uses: actions/checkout@v4
      - uses: dtolnay/rust-toolchain@1.100.1
      - uses: actions/setup-python@v5
        with:
          python-version: "3.11"
      - if: runner.os != 'Linux'
        run: ${{ env.BUILD }}
      - uses: PyO3/maturin-action@v1
        with:
          target: ${{ matrix.target }}
          rust-toolchain: 1.100.1
          manylinux: "2_28"
          # Built in the wheel's container, the shell and the C library also need no newer glibc than 2.28.
          before-script-linux: ${{ env.BUILD }}
          args: --locked --release --manifest-path py/Cargo.toml --out wheels
      - name: Pack the shell and the C library
        run: |
          mkdir -p orrery/bin orrery/lib
          cp -r capi/include LICENSE-* orrery
          built=target/${{ matrix.target }}/release
          find "$built" -maxdepth 1 \( -name orrery -o -name orrery.exe \) -exec cp {} orrery/bin \;
          find "$built" -maxdepth 1 \( -name 'liborrery.*' -o -name 'orrery.dll' -o -name 'orrery.*lib' \) ! -name '*.d' -exec cp {} orrery/lib \;
          if [ "$RUNNER_OS" = macOS ]; then install_name_tool -id @rpath/liborrery.dylib orrery/lib/liborrery.dylib; fi
          tar -czf orrery-${{ matrix.name }}.tar.gz orrery
      - name: Recover crashes of the shell, and read a file with the wheel
        run: |
          python ci/cross/recovery.py "$PWD/orrery/bin/orrery" "$PWD/orrery/bin/orrery"
          python -m pip install --no-index --find-links wheels orrerydb
          orrery/bin/orrery smoke.orrery -c 'create table t as select 7'
          python -c "import orrerydb; assert orrerydb.connect('smoke.orrery').execute('table t').fetchall() == [(7,)]"
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.name }}
          path: |
            wheels/*.whl
            orrery-*.tar.gz
  npm:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
      - uses: ./.github/actions/tools
      - run: cargo xtask npm-package dist && npm pack ./dist
      - uses: actions/upload-artifact@v4
        with:
          name: npm
          path: orrerydb-*.tgz
