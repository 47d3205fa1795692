# The campaigns of scripts/soak.sh. These are left out:
#   --companies  needs grpcurl and Prometheus, and network namespaces of the host
#   --deploy     starts a Docker engine and a Kubernetes cluster of its own
#   --members    takes 8 GB, and hours
#   --shaped     measures times, and so needs a quiet machine
#   --start      measures times, and drops the host's page cache
#   --state      measures times, with gigabytes of state
#   --watch      measures times, and so needs a quiet machine
# So is the hung disk of --byzantine, which freezes a file system of the host.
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
      # Testnets leave orphans to be reaped, some tests mount file systems, and strace attaches to peers whose homes are in /dev/shm.
      # Tests of memory limits create cgroups, which get no memory controller in the container's own cgroup namespace.
      options: --init --shm-size=1g --privileged --cgroupns=host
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
          - --endurance 2h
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
          - --older
          - --orderers
          - --rules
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
      - uses: ./.github/actions/prepare
        with:
          cache: campaigns
      - run: .ci/install
      - if: matrix.arguments == '--model'
        run: apt-get update -q && apt-get install -qy --no-install-recommends spin
      - if: matrix.arguments == '--keys'
        run: apt-get update -q && apt-get install -qy --no-install-recommends softhsm2 opensc
      - if: matrix.arguments == '--keys'
        run: micromamba create -y -p /opt/openssh -c conda-forge 'openssh>=10.1' && echo /opt/openssh/bin >>"$GITHUB_PATH"
      - run: scripts/soak.sh ${{ matrix.arguments }} 2>&1 | tee "$RUNNER_TEMP/campaign.log"
        shell: bash # with pipefail
      - name: No test has skipped itself
        run: go run ./scripts/suite -campaign-log "$RUNNER_TEMP/campaign.log" -- ${{ matrix.arguments }}

  against:
    runs-on: ubuntu-latest
    container:
      image: golang:1.26-bookworm
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # it builds the last release
      - uses: ./.github/actions/prepare
        with:
          cache: bench
      # The name of the last record in testdata/released ends with that release's revision.
      - run: scripts/bench.sh --against "$(basename "$(printf '%s\n' testdata/released/*-*/ | sort -V | tail -n 1)" | cut -d- -f2)" --seeds 3

  tables:
    runs-on: ubuntu-latest
    container:
      image: golang:1.26-bookworm
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v4
      - uses: ./.github/actions/prepare
        with:
          cache: bench
      - run: scripts/bench.sh --quick
