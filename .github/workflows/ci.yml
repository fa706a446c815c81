# The logic is in ci/xtask; this file only calls it, and looks for advisories, whose database comes over the network.
name: ci
on: [push, pull_request]
permissions:
  contents: read
jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
      - run: rustup target add wasm32-unknown-unknown
      # The rest of what the bindings need is in the image.
      - run: sudo apt-get update -q && sudo apt-get install -yq valgrind pkgconf
      - run: .ci/run
  advisories:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
      - uses: EmbarkStudios/cargo-deny-action@v2
