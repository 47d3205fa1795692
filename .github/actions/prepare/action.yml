name: prepare
description: Restores Go's caches, and installs Node.js and micromamba, in the container golang.

inputs:
  cache:
    description: Jobs that compile the same code share this name.
    required: true

runs:
  using: composite
  steps:
    - run: |
        git config --global --add safe.directory "$PWD"
        echo GOCACHE=/go/cache >>"$GITHUB_ENV"
      shell: bash
    - uses: actions/cache@v4
      with:
        path: |
          /go/cache
          /go/pkg/mod
        key: go-${{ inputs.cache }}-${{ hashFiles('go.sum') }}-${{ github.sha }}
        restore-keys: go-${{ inputs.cache }}-${{ hashFiles('go.sum') }}-
    - uses: actions/setup-node@v4
      with:
        node-version: 20
    - uses: mamba-org/setup-micromamba@v2 # installs linters, Helm, promtool and a recent OpenSSH
      with:
        init-shell: none
