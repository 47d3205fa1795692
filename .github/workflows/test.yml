name: test

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-latest
    container:
      image: golang:1.26-bookworm # as root, .ci/run installs what it lacks of Debian's packages
      # Testnets leave orphans to be reaped, Chromium needs more than Docker's 64 MB, and some tests mount file systems.
      # Tests of memory limits create cgroups, which get no memory controller in the container's own cgroup namespace.
      options: --init --shm-size=1g --privileged --cgroupns=host
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        steps: # of scripts/test.sh
          - format vet lint
          - generated modules scripting chart
          - short demo
          - race
          - large
          - soak
          - clients browser
          - fuzz package
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: ./.github/actions/prepare
        with:
          cache: ${{ matrix.steps }}
      - run: .ci/run ${{ matrix.steps }}
