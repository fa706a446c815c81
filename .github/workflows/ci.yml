# The logic is in ci/xtask; this file only calls it.
name: ci
on: [push, pull_request]
permissions:
  contents: read
jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # The tests install Debian's packages, mount small disks and make network namespaces.
    container:
      image: python:3.11-bookworm
      options: --init --privileged --shm-size 2g
    steps:
      - uses: actions/checkout@v4
      - uses: ./.github/actions/tools
      - run: .ci/run
  # A job of its own, because a new advisory can fail a commit that passed before.
  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v4
      - uses: ./.github/actions/tools
      - run: cargo xtask deny advisories
