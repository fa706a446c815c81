# Each night runs a seventh of the slices of `cargo xtask test --full`, so every slice runs once a week.
name: slices
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
    inputs:
      day:
        description: The day of the week whose slices to run, from 1 to 7. The default is today.
permissions:
  contents: read
jobs:
  choose:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    outputs:
      slices: ${{ steps.rotation.outputs.slices }}
    steps:
      - uses: actions/checkout@v4
      - uses: ./.github/actions/tools
      - id: rotation
        env:
          DAY: ${{ inputs.day }}
        run: |
          slices=$(cargo xtask test --rotation "${DAY:-$(date -u +%u)}")
          echo "slices=$slices" >>"$GITHUB_OUTPUT"
  slice:
    needs: choose
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        slice: ${{ fromJSON(needs.choose.outputs.slices) }}
    container:
      image: python:3.11-bookworm
      options: --init --privileged --shm-size 2g
    steps:
      - uses: actions/checkout@v4
        with:
          # The slice `upgrade` builds released commits.
          fetch-depth: 0
      - uses: ./.github/actions/tools
      - env:
          SLICE: ${{ matrix.slice }}
          CARGO_INCREMENTAL: 0
        run: cargo xtask test --full "$SLICE"
