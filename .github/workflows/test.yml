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
      options: --init --shm-size=1g --privileged
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - run: git config --global --add safe.directory "$PWD"
      - uses: actions/setup-node@v4
        with:
          node-version: 20
      - uses: mamba-org/setup-micromamba@v2 # installs the Python linters for the step scripting, and Helm
        with:
          init-shell: none
      - run: .ci/run
