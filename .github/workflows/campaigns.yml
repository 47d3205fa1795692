# The campaigns of scripts/soak.sh that need no special machine. Left out are --deploy and
# --companies (namespaces), --byzantine's hung disk (loop devices), --members (8 GB and hours),
# --start and --watch (measurements that need a quiet machine), and TestSoakKeep (13 GiB of disk).
name: campaigns

on:
  schedule:
    - cron: "17 2 * * 0"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  soak:
    runs-on: ubuntu-latest
    container:
      image: golang:1.26-bookworm
      # Testnets leave orphans to be reaped. With --faults, strace attaches to peers, whose homes are in /dev/shm.
      options: --init --shm-size=1g --cap-add=SYS_PTRACE
    timeout-minutes: 240
    strategy:
      fail-fast: false
      matrix:
        arguments:
          - --abci
          - --adversary
          - --backups
          - --byzantine 100 --kinds 'killed,paused,restored,run twice,censor,full censor,planned stop'
          - --cosmos
          - --faults 3h
          - --figures 10 '^TestSoak'
          - --figures 10 '^Test([^S]|S[^o]|So[^a])' # all other tests
          - --flips
          - --follower
          - --keys
          - --ledger
          - --linearizable
          - --lives 30m
          - --loads
          - --long
          - --malicious 30m
          - --manual
          - --model
          - --orderers
          - --scenarios
          - --schedules
          - --simulate
          - --views
          - --vulnerabilities
          - --worlds
          - -n 7 --rate 200 --duration 2m --kill
          - -n 5 --rate 100 --restores 50
          - -n 7 --rate 100 --upgrade a1974906 -- --orderers 4
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # --upgrade builds an earlier revision
      - run: git config --global --add safe.directory "$PWD"
      - uses: actions/setup-node@v4
        with:
          node-version: 20
      - run: .ci/install
      - if: matrix.arguments == '--model'
        run: apt-get update -q && apt-get install -qy --no-install-recommends spin
      - if: matrix.arguments == '--keys'
        run: apt-get update -q && apt-get install -qy --no-install-recommends softhsm2 opensc
      - if: matrix.arguments == '--keys'
        uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - if: matrix.arguments == '--keys'
        run: micromamba create -y -p /opt/openssh -c conda-forge 'openssh>=10.1' && echo /opt/openssh/bin >>"$GITHUB_PATH"
      - run: scripts/soak.sh ${{ matrix.arguments }}

  against:
    runs-on: ubuntu-latest
    container:
      image: golang:1.26-bookworm
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # it builds the last release
      - run: git config --global --add safe.directory "$PWD"
      # The name of the last record in testdata/released ends with that release's revision.
      - run: scripts/bench.sh --against "$(basename "$(printf '%s\n' testdata/released/*-*/ | sort -V | tail -n 1)" | cut -d- -f2)" --seeds 3
