#!/usr/bin/env bash
# A testnet under load, with or without peers killed in the middle of it: at the end
# every ledger must agree, and hold every acknowledged transaction exactly once. Or
# scenarios with their checks: some with real peers, or thousands of random ones in the
# event world. Or whether the simulated worlds agree on large blocks, or members on who lives.
set -euo pipefail
cd "$(dirname "$0")/.."
export TESTKIT_CAMPAIGN=1 # tests have their full sizes, and wait as long as in CI

usage() {
	cat <<'HELP'
Usage: scripts/soak.sh --long
       scripts/soak.sh --vulnerabilities
       scripts/soak.sh --figures [N [TESTS [PACKAGE…]]]
       scripts/soak.sh --manual
       scripts/soak.sh --ledger
       scripts/soak.sh --start DIR
       scripts/soak.sh --orderers
       scripts/soak.sh --keys
       scripts/soak.sh --older
       scripts/soak.sh --schedules [N]
       scripts/soak.sh --model
       scripts/soak.sh --byzantine [N] [--ordering raft] [--kinds KIND,…]
       scripts/soak.sh --abci [N [APPLICATION]]
       scripts/soak.sh --cosmos [TEST [FLAG…]]
       scripts/soak.sh --linearizable [N]
       scripts/soak.sh --views [N]
       scripts/soak.sh --flips
       scripts/soak.sh --backups
       scripts/soak.sh --faults [D [PROGRAM]]
       scripts/soak.sh --lives [D [bft|raft|any]]
       scripts/soak.sh --scenarios
       scripts/soak.sh --simulate [N]
       scripts/soak.sh --loads [TESTS]
       scripts/soak.sh --rules [N [RULES]]
       scripts/soak.sh --worlds
       scripts/soak.sh --members
       scripts/soak.sh --adversary [CASE…]
       scripts/soak.sh --malicious [D [bft|raft|any]]
       scripts/soak.sh --follower [PEERS]
       scripts/soak.sh --watch
       scripts/soak.sh --shaped
       scripts/soak.sh --state GB [MBIT]
       scripts/soak.sh --endurance [D]
       scripts/soak.sh --companies
       scripts/soak.sh --deploy [PART…]
       scripts/soak.sh [-n PEERS] [--rate R] [--duration D] [--size B] [--kill]
                       [--upgrade REVISION [--leader first|last] [--rollback]]
                       [--restores N] [--peer I] [--dir DIR] [-- FLAGS OF testnet up]

  --long        instead of a testnet: the tests named TestSoak…, some of them larger than
                in scripts/test.sh
  --vulnerabilities
                instead of a testnet: govulncheck looks for known vulnerabilities in the code
                that the programs call. It needs Go's vulnerability database: vuln.go.dev, or
                the copy whose URL is in GOVULNDB. --long runs it too, if that can be reached
  --figures N   instead of a testnet: runs the tests of whole nodes and hosts N times (default
                10, some hours), and enforces the bounds on the median and the worst of their
                times and rates; CI fails only at a cliff. TESTS is a pattern of go test -run
  --manual      instead of a testnet: runs the manual's commands, from its own text, on
                small networks of real peers, also those that build other projects' programs.
                It needs jq and Python
  --ledger      instead of a testnet: a process that appends to a ledger, and then a node
                that starts and stops, are ended with SIGKILL 200 times, and nothing that
                they acknowledged may be lost
  --start DIR   instead of a testnet: does a peer with 20 million transactions start within
                twice the time of one with 200,000, with a warm and with a cold page cache?
                Both homes stay in DIR for the next run: they take 5 GB, and some minutes
  --orderers    instead of a testnet: 200 times one of four orderers is ended with SIGKILL
                under load, the leader most often, and comes back, sometimes with its key
                alone. How long does the next block take? Then 20,000 random schedules of
                crashes, partitions, thieves and changed orderers, in virtual time
  --keys        instead of a testnet: four orderers keep their keys in SoftHSM, behind agents that
                hang, end, lose the key or are slow, and members flood the leader with requests for
                signatures. One such orderer works beside the last release, and one has a key
                that is made in the HSM. It needs SoftHSM, OpenSC, and OpenSSH 10.1 or later
  --older       instead of a testnet: peers of release 0.5.0, which has no snapshots, work beside
                today's, and each opens the other's homes and backups
  --schedules N instead of a testnet: N new random schedules (default 100000, some twenty
                minutes) of the core of Byzantine ordering with 4, 5 and 7 orderers
  --model       instead of a testnet: Spin searches a model of Byzantine ordering with four
                orderers for a fork, and must find a violation whenever a safety rule is
                left out. It needs spin and gcc, and takes about three minutes
  --byzantine N instead of a testnet: N times (default 200) the leader of four orderers among
                seven peers is in turn killed, paused, left with a hung disk, restored, run
                twice, and replaced by a censor, under load, with planned stops in between.
                Porcupine checks the clients' history. The hung disk takes root
  --abci N      instead of a testnet: fetches and builds CometBFT's applications kvstore-v0.38,
                kvstore-v0.40, kvstore-v1 and e2e, or the one that is named. Each runs on four
                peers under load, while N times (default 200) a peer, an application or both are
                killed. All must end with the hash that CometBFT gives for the same transactions
  --cosmos      instead of a testnet: the tests named TestSoakCosmos…, or those whose names continue
                with TEST, run unchanged Cosmos SDK chains on four orderers, with their own tools.
                It builds simd and wasmd into bin/cosmos, or into the directory in GRAPEVINE_COSMOS,
                unless they are there. The TEST Benchmark, which runs only if it is named, compares
                simd on Grapevine and on CometBFT
  --linearizable N
                instead of a testnet: N new histories (default 20) of examples/kvstore on four
                whole nodes in virtual time, each with 20 kills and partitions. Porcupine must
                find them linearizable, and must find two seeded bugs
  --views N     instead of a testnet: N drawn testnets (default 48) with a new leader, a
                newcomer, a cut, restarts and pruning. Stories, reports, live pages and the
                replay must agree with each other and with the headers. It needs Node.js
  --flips       instead of a testnet: each byte of a small home's files goes bad, one at a
                time: the same is found in it, or it is refused with the file's name; and
                some bytes of a ledger with several spans
  --backups     instead of a testnet: 2,000 new cases in which an update of a backup is killed,
                fails or overlaps with another, and a file is deleted, cut or changed. A restore
                gives the same peer and chain, or names the file
  --faults D    instead of a testnet: for the time D (default 30m), strace makes one call after
                another of a real peer to the file system fail, or kills the peer there. It goes
                on or stops with the cause, and loses nothing. PROGRAM is another peer to test
  --lives D     instead of a testnet: new random lives of a network for the time D (default
                10m), in virtual time: operators do all that the manual allows, under load.
                With bft after the time all lives use BFT or switch to it, with raft none
  --scenarios   instead of a load: the scenarios crash (20 peers) and crowd (10), with
                real peers
  --simulate N  instead of a testnet: N random scenarios (default 4000) in the event
                world, others than those of scripts/test.sh, and N/10 drawn networks with
                transactions, all with checks of the cores' invariants. Then the built-in scenarios
  --loads       instead of a testnet: every scenario of testnet/bench/load, every built-in one of
                up to 200 peers, and every case of rejoining and of capacity, on five seeds
                each. TESTS is a pattern of go test -run, such as LoadScenarios/cut-wide
  --rules N     instead of a testnet: runs the scenario of each rule for speed with and without
                the rule, on N new seeds (default 10), and prints the gains. No claimed gain may be
                lost, and a test must fail without its rule. RULES is a pattern, such as spread.requestEarly
  --worlds      instead of a testnet: do the two simulated worlds agree on bodies of
                1 MiB, and on those of 128 KiB in 15 runs? (scripts/test.sh plays 1, of
                fewer peers) Is GossipSub as measured elsewhere, of five networks? And are
                1,000 blocks of fabric-enhanced as they are known to be? (there: none, and 50)
  --members     is anybody taken for dead who lives? 200 members for 2 virtual hours under
                each of lost packets, stalls, one at a crawl, and cut pairs; 2,000 for 15
                minutes. And of 1,000 and 5,000: how soon all know of a crash, of news and of
                a newcomer, and what it costs when nothing happens. It takes 8 GB, and hours.
                Before that, more of those who come and go, lie, and are counted
  --adversary   instead of a load: hostile peers join a testnet of five, one case after
                another (lab adversary --list); what must hold of the honest ones?
  --malicious D instead of a testnet: for the duration D (default 10m), a malicious member
                sends variants of every message to whole nodes in virtual time, with new
                seeds. Beside that, it keeps up random strategies: what do they cost honest
                peers in latency, heap, upload and leaders? And it lies about snapshots and
                results. A finding is shrunk, and printed
                with the command that replays it. With bft after the duration all networks
                use BFT, with raft none
  --follower N  instead of a testnet: among N whole nodes (default 30) in virtual time, one of
                four orderers does not lead, and misbehaves in one way after another. Does
                the p99 of honest transactions stay within 1.5 times that without it?
  --watch       instead of a load: what does it take to see how blocks spread? A stream of arrivals is read at each
                of 20 peers. Under 100 transactions a second, are all on it within 1 s? Under 1 MiB a second, is that
                2 % of the bytes at most? And of 1,000 simulated peers, are 99 % of the arrivals known within 2 s?
  --shaped      instead of a testnet: the latency of seven real peers on emulated links of
                20 Mbit/s, under heavy loads. Is nothing refused, reordered or lost?
  --state GB    instead of a testnet: four orderers take a snapshot of GB gigabytes under a light
                load, and a fifth peer joins over a link of MBIT Mbit/s (default 200). What does
                that cost in memory, time and leaders? It takes root, and five times GB in TMPDIR
  --endurance D instead of a testnet: seven peers with links, an application and pruning run under
                load for the time D (default 2h), with 40 restarts. Nothing may be lost or
                reordered, and the resource use of two peers that keep running must level off.
                That takes most of the first hour. It needs Linux
  --companies   instead of a testnet: three companies in network namespaces run a private chain
                with TLS, tokens and writers, and a stranger must read and write nothing. It
                takes root, curl, grpcurl, Prometheus, Chromium, OpenSSL and OpenSSH
  --deploy      instead of a testnet: the parts image, compose, chart, cluster, ansible and
                rename, in namespaces of this machine. It starts a Docker engine of its own,
                and pulls no image. It takes root, and says which programs it lacks
  -n PEERS      how many peers (default 20)
  --rate R      transactions a second (default 500)
  --duration D  how long, such as 2m or 1d (default 30s)
  --size B      bytes of payload (default 250)
  --kill        SIGKILL a peer chosen at random, orderer included, again and again,
                and start it again
  --upgrade REVISION
                build the peers' program from an earlier revision, and put today's in its
                place under load, one peer after the other, the orderer last. No peer may
                penalize another. Orderers of Raft then switch to BFT, and no block may be
                more than 1 s late. It needs curl
  --leader WHEN with --upgrade: the orderer that leads at each step is upgraded first, or last
  --rollback    with --upgrade: afterwards return to the earlier program in the same way.
                Orderers of Raft then keep it
  --restores N  N times, instead of a duration: SIGKILL a peer chosen at random, orderer
                included, put an old copy of its home in its home's place, and start it.
                Transactions are submitted to those alone that keep their homes meanwhile
  --peer I      kill this peer, not one chosen at random
  --dir DIR     keep the network's files here (default: a temporary directory)

Examples:
  scripts/soak.sh                                 20 peers, 500 tx/s, 30 s
  scripts/soak.sh -n 7 --rate 200 --duration 2m --kill
  scripts/soak.sh -n 5 --kill --peer 0 -- --mode pull
  scripts/soak.sh -n 5 --rate 100 --restores 50
  scripts/soak.sh -n 5 --rate 100 --upgrade a1974906 --rollback
  scripts/soak.sh -n 7 --rate 100 --upgrade a1974906 -- --orderers 4
  scripts/soak.sh -n 7 --rate 100 --upgrade a1974906 --leader first -- --orderers 4
  scripts/soak.sh --byzantine 10 --kinds killed,paused
  scripts/soak.sh --simulate 10000
HELP
}

die() {
	printf 'scripts/soak.sh: %s\n' "$1" >&2
	usage >&2
	exit 2
}

# number says whether a text is one above zero, as shells and Go read it.
number() { [[ $1 =~ ^[0-9]{1,9}(\.[0-9]{1,9})?$ && $1 =~ [1-9] ]]; }

# check says before anything is built or started what is wrong with the values.
check() {
	# As many as testnet/local takes.
	[[ $peers =~ ^[1-9][0-9]{0,2}$ ]] && ((peers <= 200)) || die "-n $peers: want 1 to 200 peers"
	number "$rate" || die "--rate $rate: want transactions a second, such as 500"
	[[ $duration =~ ^([0-9]+(\.[0-9]+)?[[:blank:]]?(ns|us|µs|ms|s|m|h|d))+$ && $duration =~ [1-9] ]] ||
		die "--duration $duration: want a time with its unit, such as 250ms, 30s or 2m"
	[[ $size =~ ^[0-9]{1,9}((\.[0-9]+)?[[:blank:]]?(k|[KMG]i?)?B)?$ ]] || die "--size $size: want bytes, such as 500 or 64KiB"
	[[ -z $restores || $restores =~ ^[1-9][0-9]{0,4}$ ]] && { [[ -z $restores ]] || ((peers > 1)); } ||
		die "--restores $restores of $peers peers: want a number, and two peers or more"
	[[ -z $victim || $victim =~ ^(0|[1-9][0-9]{0,2})$ ]] && ((${victim:-0} < peers)) || die "--peer $victim: want 0 to $((peers - 1))"
}

# The seeds of scripts/test.sh are below 1001.
simulate() {
	local count=${1:-4000}
	(($# < 2)) || die "--simulate wants nothing after the number, not $2"
	[[ $count =~ ^[1-9][0-9]*$ ]] || die "--simulate wants how many scenarios, not $count"
	GRAPEVINE_SIM_SEEDS=1001-$((1000 + count)) go test -count=1 -v -run '^TestLargeRandomScenarios$' -timeout 24h ./testnet/scenario &&
		go test -count=1 -v -run '^TestLargeDrawnNetworksKeepTheInvariants$' -timeout 24h ./cmd/lab/internal/survey -networks $((count / 40 + 1)) &&
		exec go test -count=1 -v -run '^TestSoakLibraryKeepsItsBounds$' -timeout 24h ./testnet/events
}

# Of the packet world, only the files of testnet/bench/load run.
loads() {
	(($# < 2)) || die "--loads wants nothing after the pattern, not $2"
	local code=0
	export GRAPEVINE_LOADS=1 GOGC=${GOGC:-400}
	go test -count=1 -v -run "${1-^Test(Large|Soak)}" -timeout 0 ./testnet/events || code=$?
	go test -count=1 -v -cpu 1 -run "${1-^TestSoakLoadScenarios}" -timeout 0 ./testnet/packets || code=$?
	exit "$code"
}

rules() {
	local count=${1-10}
	(($# < 3)) || die "--rules wants nothing after the pattern, not $3"
	[[ $count =~ ^[1-9][0-9]{0,3}$ ]] || die "--rules wants how many seeds, not $count"
	cd internal/test/speedrules # go test then prints the table without -v
	exec go test -count=1 -run "^TestCampaign/(${2-})" -timeout 0 -seeds "$count" -first-seed "$(date +%s)"
}

database=${GOVULNDB:-https://vuln.go.dev}
has_database() { curl --silent --fail --max-time 20 --output /dev/null "$database/index/db.json"; }

vulnerabilities() {
	has_database || {
		echo "govulncheck has not run: curl cannot read $database/index/db.json. Set GOVULNDB to the URL of a copy, such as file:///srv/vulndb" >&2
		return 1
	}
	go run golang.org/x/vuln/cmd/govulncheck@v1.10.0 -db "$database" ./...
}

long() {
	local code=0
	scripts/test.sh soak || code=$?
	if has_database; then vulnerabilities || code=$?; else echo "skipped govulncheck: $database cannot be reached"; fi
	exit "$code"
}

# figures repeats the tests of all packages that record figures, or those named. Each package gets one processor, as in CI.
figures() {
	local runs=${1-10} tests=${2-^Test} packages=("${@:3}") found
	[[ $runs =~ ^[1-9][0-9]*$ ]] || die "--figures $runs: want a number of runs"
	if ((${#packages[@]} == 0)); then
		found=$(git grep -lE 'testkit\.(Median)?At(Most|Least)' -- '*_test.go')
		found=$(sed 's|\(.*\)/.*|./\1|' <<<"$found" | sort -u | paste -s -d' ' -)
		read -ra packages <<<"$found"
	fi
	GRAPEVINE_FIGURES=1 GOGC=${GOGC:-400} exec go test -vet=off -count="$runs" -v -cpu 1 -run "$tests" -timeout 0 "${packages[@]}"
}

# build_release builds the peer of a revision in the directory $earlier, which lasts until the script exits.
build_release() {
	earlier=$(mktemp -d)
	trap 'rm -rf -- "$earlier"' EXIT
	git archive "$1" | tar -C "$earlier" -xf -
	go build -C "$earlier" -buildvcs=false -o peer ./cmd/peer
}

older() {
	build_release e2f535d
	go test -count=1 -v -run '^TestSoakOlder' -timeout 30m ./cmd/internal/statetest -older "$earlier/peer"
	exit
}

# keys runs the tests of agents with SoftHSM. The name of the last record in testdata/released ends with that release's revision.
keys() {
	local library=${SOFTHSM_LIBRARY:-/usr/lib/softhsm/libsofthsm2.so} records release
	[[ -f $library ]] || die "--keys: there is no $library. Install softhsm2, or name its library in SOFTHSM_LIBRARY"
	command -v pkcs11-tool >/dev/null || die '--keys: there is no pkcs11-tool. Install opensc'
	[[ $(ssh -V 2>&1) =~ OpenSSH_(10\.[1-9]|1[1-9]) ]] || die "--keys: PATH has $(ssh -V 2>&1), which takes no Ed25519 key from an HSM. conda-forge has a later one"

	records=$(printf '%s\n' testdata/released/*-*/ | sort -V)
	release=$(basename "${records##*$'\n'}" | cut -d- -f2)
	build_release "$release"

	GRAPEVINE_SOAK=1 GRAPEVINE_FIGURES=1 go test -count=1 -v -run 'InAgents|SlowSigners|WithAnAgent|WithoutASecret|ThroughItsAgent' -timeout 30m ./cmd/peer \
		-softhsm "$library" -earlier-peer "$earlier/peer"
	PKCS11_LIBRARY=$library go test -count=1 -v -run '^TestSoakCommands$/^hsm' ./cmd/internal/manualtest
	exit
}

# orderers kills real orderers, and plays many schedules in virtual time.
orderers() {
	local code=0
	GRAPEVINE_SOAK=200 go test -count=1 -v -run '^TestSoakKilledOrderers$' -timeout 2h ./cmd/peer || code=$?
	go test -count=1 -v ./ordering/raft -schedules 2800 -timeout 2h || code=$?
	GRAPEVINE_SOAK=1 go test -count=1 -v -run '^TestRaftSurvivesFaults$|^TestKill$' -timeout 1h ./ordering ./ordering/wal || code=$?
	exit "$code"
}

byzantine() {
	local count=200 flags=()
	if [[ ${1---} != --* ]]; then count=$1 && shift; fi
	[[ $count =~ ^[1-9][0-9]{0,5}$ ]] || die "--byzantine wants how many faults, not $count"
	while (($#)); do
		[[ $1 =~ ^--(ordering|kinds)$ && -n ${2-} ]] || die "--byzantine wants --ordering or --kinds with a value, not $1"
		flags+=("$1" "$2") && shift 2
	done
	go build -o bin/ ./cmd/peer
	go test -c -o bin/leaderfaults.test ./internal/lab/leaderfaults # run directly, so that it gets signals and thaws its disks
	exec bin/leaderfaults.test -test.v -test.run '^TestSoakFaultyLeaders$' -peer bin/peer -faults "$count" ${flags[@]+"${flags[@]}"}
}

abci() {
	(($# < 3)) && [[ ${1-1} =~ ^[1-9][0-9]{0,5}$ && ${2-e2e} =~ ^(kvstore-v(0\.38|0\.40|1)|e2e)$ ]] ||
		die "--abci wants how many kills, and then at most the name of an application"
	go build -o bin/ ./cmd/peer
	go test -c -o bin/abci.test ./internal/test/abcisoak # run directly, so that it gets signals and stops its networks
	exec bin/abci.test -test.v -test.parallel 4 -test.run "^TestSoakABCI\$/${2-}" -peer bin/peer -kills "${1-200}"
}

cosmos() {
	go build -o bin/ ./cmd/peer
	go test -c -o bin/abci.test ./internal/test/abcisoak
	local skip=Benchmark
	[[ ${1-} != Benchmark* ]] || skip=''
	exec bin/abci.test -test.v -test.run "^TestSoakCosmos${1-}" -test.skip "$skip" -peer bin/peer -programs "${GRAPEVINE_COSMOS:-bin/cosmos}" "${@:2}"
}

linearizable() {
	(($# < 2)) && [[ ${1-1} =~ ^[1-9][0-9]{0,5}$ ]] || die "--linearizable wants a number, and nothing after it"
	exec go test -count=1 -v -run '^TestSoakLinearizable$' -timeout 0 ./examples/kvstore -seeds "${1-20}" -first-seed "$(date +%s)"
}

views() {
	(($# < 2)) && [[ ${1-1} =~ ^[1-9][0-9]{0,5}$ ]] || die "--views wants a number, and nothing after it"
	exec go test -count=1 -v -run '^TestViewsAgree' -timeout 0 ./cmd/peer -views.seeds "${1-48}"
}

start() {
	(($# == 1)) || die "--start wants a directory, and nothing after it"
	go build -o bin/ ./cmd/peer
	local path=$1
	[[ $path == /* ]] || path=$PWD/$path
	GRAPEVINE_SOAK_START=$path GRAPEVINE_BIN=$PWD/bin exec go test -count=1 -v -run '^TestSoakStart$' -timeout 2h ./ledger
}

# generated checks the arguments of a generator: its option, a duration and an ordering.
generated() {
	(($# < 4)) || die "$1 wants nothing after the ordering, not $4"
	[[ ${2:-10m} =~ ^([0-9]+(s|m|h))+$ && ${2:-10m} =~ [1-9] ]] || die "$1 $2: want a time with its unit, such as 30s, 10m or 1h"
	[[ ${3:-any} =~ ^(bft|raft|any)$ ]] || die "$1 wants bft, raft or any after the time, not $3"
}

lives() {
	generated --lives "$@"
	exec go test -count=1 -v -run '^TestLargeLives$' -timeout 0 ./internal/test/generators/life -explore.all -explore.for "${1:-10m}" -explore.ordering "${2:-any}"
}

worlds() {
	export GRAPEVINE_FIGURES=1
	go test -count=1 -v -run '^TestLargeFabricEnhancedReachesAll$' ./testnet/events -known-blocks 1000 &&
		go test -count=1 -v -run '^TestLargeBaselineIsTheOneMeasured$' -timeout 24h ./testnet/packets -networks 5 &&
		go test -count=1 -v -run '^TestLargeWorldsAgree$' -timeout 24h ./testnet/packets -agree-seeds 15 &&
		exec go test -count=1 -v -run '^TestLargeWorldsAgree$' -timeout 24h ./testnet/packets -agree-size 1048576 -agree-seeds 3
}

members() {
	local size code=0 play=(go test -count=1 -v -timeout 24h ./p2p/membership)
	export GOMEMLIMIT=${GOMEMLIMIT:-7500MiB}
	"${play[@]}" -run '^Test(SoakChurn|SoakLiarsHaveNoEffect|LargeEstimates)$' -churns 20 -lyings 2 -totals-size 150 || code=$?
	"${play[@]}" -run '^TestSoakNoFalsePositives$' -watch-size 200 -watch-for 2h || code=$?
	"${play[@]}" -run '^TestSoakNoFalsePositives$/^nothing$' -watch-size 2000 -watch-for 15m || code=$?
	for size in 1000 5000; do
		"${play[@]}" -run '^TestLargeCrashesAreDetectedSoon$' -crash-size "$size" || code=$?
		"${play[@]}" -run '^TestLargeRecordsSpread$' -news-sizes "$size" || code=$?
		"${play[@]}" -run '^TestLargeIdleNetworksAreCheap$' -quiet-size "$size" || code=$?
	done
	exit "$code"
}

alone() { # whether a way to run stands alone: its name, and what follows it
	(($# < 2)) || die "$1 wants nothing after it, not $2"
}

adversary() {
	go build -o bin/ ./cmd/peer ./cmd/lab && exec bin/lab adversary "$@"
}

malicious() {
	generated --malicious "$@"
	exec go test -count=1 -v -run '^TestLarge' -parallel 4 -timeout 0 ./internal/test/generators/malicious -explore.for "${1:-10m}" -explore.ordering "${2:-any}"
}

follower() {
	(($# < 2)) && [[ ${1-30} =~ ^[1-9][0-9]{0,2}$ ]] && ((${1-30} >= 5 && ${1-30} <= 128)) || die "--follower wants from 5 to 128 peers, and nothing after that"
	exec go test -count=1 -v -run '^TestSoakFaultyFollower$' -timeout 0 ./internal/test/generators/malicious -follower-peers "${1-30}"
}

shaped() {
	go build -o bin/ ./cmd/peer || exit
	exec go test -count=1 -v -run '^TestSoakShapedLinks$' ./testnet/processes -shaped.peer "$PWD/bin/peer"
}

state() {
	(($# == 1 || $# == 2)) && number "$1" && [[ ${2-1} =~ ^[1-9][0-9]{0,4}$ ]] ||
		die '--state wants gigabytes, and then at most Mbit/s, such as --state 1 200'
	command -v tc >/dev/null && unshare --net true || die '--state needs root, and the programs unshare, ip and tc'
	go build -o bin/ ./cmd/peer
	go test -c -o bin/state.test ./cmd/internal/statetest # run directly, so that it gets signals and removes its files
	CLITEST_PROGRAMS=$PWD/bin exec unshare --net bin/state.test -test.v -test.run '^TestSoakState$' -gigabytes "$1" -megabits "${2-200}"
}

endurance() {
	(($# <= 1)) && [[ ${1-2h} =~ ^([1-9][0-9]*[hm])+$ ]] || die "--endurance $*: want hours or minutes, such as 2h or 90m"
	[[ $(uname) == Linux ]] || die '--endurance needs Linux'
	go build -o bin/ ./cmd/peer
	go test -c -o bin/state.test ./cmd/internal/statetest # run directly, so that it gets signals and stops its peers
	CLITEST_PROGRAMS=$PWD/bin exec bin/state.test -test.v -test.run '^TestSoakEndurance$' -endurance "${1-2h}"
}

watch() {
	local code=0 play=(go test -count=1 -v -run '^TestArrivalsAreSeenEverywhere$' ./cmd/peer -watched-peers 20 -watched-rate 100 -watched-for 30s)
	"${play[@]}" -watched-soon 1s || code=$?
	"${play[@]}" -watched-size 10KiB -watched-share 0.02 || code=$?
	go test -count=1 -v -run '^TestLargeObserversHearOfAll$' ./testnet/events -observed-size 1000 || code=$?
	exit "$code"
}

# What goes wrong in one scenario keeps none of the others from running.
scenarios() {
	local code=0
	go build -o bin/ ./cmd/peer ./cmd/lab
	bin/lab run crash --world processes -n 20 || code=$?
	bin/lab run crowd --world processes -n 10 || code=$?
	exit "$code"
}

peers=20 rate=500 duration=30s size=250 kills=false victim='' dir='' restores='' earlier='' leader='' rollback=false late=false penalized=false
while (($#)); do
	case $1 in
	-n | --rate | --duration | --size | --peer | --dir | --restores | --upgrade | --leader)
		[[ -n ${2-} ]] || die "$1 wants a value"
		case $1 in
		-n) peers=$2 ;;
		--rate) rate=$2 ;;
		--duration) duration=$2 ;;
		--size) size=$2 ;;
		--peer) victim=$2 ;;
		--restores) restores=$2 ;;
		--upgrade) earlier=$2 ;;
		--leader) leader=$2 ;;
		--dir) dir=$2 ;;
		esac
		shift
		;;
	--kill) kills=true ;;
	--rollback) rollback=true ;;
	--long) alone "$@" && long ;;
	--vulnerabilities) alone "$@" && { vulnerabilities; exit; } ;;
	--manual) alone "$@" && exec go test -count=1 -v -run '^TestSoak' -timeout 60m ./cmd/internal/manualtest -third-party ;;
	--ledger) alone "$@" && GRAPEVINE_SOAK=1 exec go test -count=1 -v -run '^TestLargeKill|KilledAtAnyMoment' -timeout 60m ./ledger ./cmd/peer ;;
	--figures) figures "${@:2}" ;;
	--orderers) alone "$@" && orderers ;;
	--keys) alone "$@" && keys ;;
	--older) alone "$@" && older ;;
	--schedules)
		(($# <= 2)) && [[ ${2-1} =~ ^[1-9][0-9]*$ ]] || die "--schedules wants a number, and nothing after it"
		GOGC=800 exec go test -count=1 -v -run '^TestRandomSchedules$' -timeout 0 ./internal/ordering/bft -schedules "${2-100000}" -first-seed "$(date +%s)000"
		;;
	--model) alone "$@" && exec internal/ordering/bft/model/check.sh ;;
	--flips) alone "$@" && GRAPEVINE_FLIPS=1 exec go test -count=1 -v -run '^TestLargeFlips$|^TestLargeFlippedBytesInSpans$' -timeout 60m ./cmd/peer ./ledger ;;
	--backups) alone "$@" && exec go test -count=1 -run '^TestLargeBackupsUnderFaults$' -timeout 60m ./home -seeds 2000 -first-seed "$(date +%s)" ;;
	--faults)
		(($# <= 3)) || die "--faults wants a time and a program, and nothing after them"
		command -v strace >/dev/null || die "--faults needs strace"
		exec go test -count=1 -v -run '^TestCampaign$' -timeout 0 ./cmd/internal/faulttest -for "${2-30m}" -peer "${3:+$(realpath -- "$3")}"
		;;
	--byzantine) byzantine "${@:2}" ;;
	--abci) abci "${@:2}" ;;
	--cosmos) cosmos "${@:2}" ;;
	--linearizable) linearizable "${@:2}" ;;
	--views) views "${@:2}" ;;
	--start) start "${@:2}" ;;
	--lives) lives "${@:2}" ;;
	--worlds) alone "$@" && worlds ;;
	--members) alone "$@" && members ;;
	--watch) alone "$@" && watch ;;
	--shaped) alone "$@" && shaped ;;
	--state) state "${@:2}" ;;
	--endurance) endurance "${@:2}" ;;
	--companies) alone "$@" && exec scripts/companies.sh ;;
	--deploy) exec deploy/test.sh "${@:2}" ;;
	--adversary) adversary "${@:2}" ;;
	--malicious) malicious "${@:2}" ;;
	--follower) follower "${@:2}" ;;
	--scenarios) alone "$@" && scenarios ;;
	--simulate) simulate "${@:2}" ;;
	--loads) loads "${@:2}" ;;
	--rules) rules "${@:2}" ;;
	-h | --help) usage && exit 0 ;;
	--) shift && break ;;
	*) die "unknown argument $1" ;;
	esac
	shift
done

check
[[ -z $earlier ]] || git rev-parse --quiet --verify "$earlier^{commit}" >/dev/null || die "--upgrade $earlier: there is no such revision here"
[[ -z $leader || -n $earlier && $leader =~ ^(first|last)$ ]] || die "--leader $leader: want first or last, and --upgrade"
if $rollback && [[ -z $earlier ]]; then die '--rollback needs --upgrade'; fi
say() { printf '\n== %s\n' "$*"; }
go build -o bin/peer ./cmd/peer
temporary=''
if [[ -z $dir ]]; then dir=$(mktemp -d) && temporary=$dir; fi
mkdir -p "$dir"
net() { bin/peer testnet "$@" --dir "$dir"; }

program=bin/peer # that the peers run
if [[ -n $earlier ]]; then
	say "building the program of $earlier"
	program=$dir/program/peer
	mkdir -p "$dir/program" "$dir/source"
	git archive "$earlier" | tar -C "$dir/source" -xf -
	go build -C "$dir/source" -buildvcs=false -o "$program" ./cmd/peer
	cp "$program" "$program.earlier"
	rm -r -- "$dir/source"
fi

load='' up=false
# finish runs however the script ends: no process stays behind, nor do files that nobody
# needs to find out what went wrong.
finish() {
	local code=$?
	trap '' INT TERM
	if [[ -n $load ]]; then kill "$load" 2>/dev/null || true; fi
	if $up; then net down || ((code)) || code=1; fi
	if [[ -n $load ]]; then # nobody is left to answer it
		kill -KILL "$load" 2>/dev/null || true
		wait "$load" 2>/dev/null || true
	fi
	if [[ -n $temporary ]] && ((code == 0 || code == 2)); then # 2: wrong usage
		rm -rf -- "$temporary"
	else
		printf 'the network'\''s files, logs included, are in %s\n' "$dir"
	fi
	exit "$code"
}
trap finish EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

if ((peers == 1)); then say 'starting 1 peer'; else say "starting $peers peers"; fi
up=true # from here on there may be processes
"$program" testnet up --dir "$dir" -n "$peers" "$@" >"$dir/up.txt" || {
	code=$?
	up=false # it leaves none when it fails, and has not touched one that ran already
	exit "$code"
}
net status

# again starts a peer that was killed. An orderer whose lock may be old says that no other
# node has its key, and that what it signed is known to others.
again() {
	if (($1 == 0)) && [[ -n $restores ]]; then net start "$1" --reset-lock; else net start "$1"; fi
}

# copy_home FROM TO copies all that a backup has of a home; logs stay where they are.
copy_home() {
	mkdir -p "$2"
	find "$2" -mindepth 1 -maxdepth 1 ! -name peer.log -exec rm -rf {} +
	tar -C "$1" --exclude ./peer.log -cf - . | tar -C "$2" -xf -
}

# restore_some N FROM TO PEERS… restores homes of the peers FROM to TO, N times, while
# the others take transactions.
restore_some() {
	local n=$1 from=$2 to=$3 i=0 k
	bin/peer testnet load --dir "$dir" --rate "$rate" --duration 24h --size "$size" --through "$4" >"$dir/load.txt" &
	load=$!
	for ((i = from; i <= to; i++)); do # of each there is a copy
		net kill "$i" && copy_home "$dir/peer-$i" "$dir/copy-$i" && again "$i"
	done
	for ((k = 0; k < n; k++)); do
		i=$((from + RANDOM % (to - from + 1)))
		sleep $((RANDOM % 3)).$((RANDOM % 10))
		kill -0 "$load"
		net kill "$i"
		copy_home "$dir/peer-$i" "$dir/newer"
		copy_home "$dir/copy-$i" "$dir/peer-$i"
		((RANDOM % 2)) || copy_home "$dir/newer" "$dir/copy-$i"
		again "$i"
		count=$((count + 1))
	done
	kill "$load" # it prints its result
	wait "$load" || [[ $? == 143 ]]
	load=''
	cat "$dir/load.txt"
}

count=0
if [[ -n $restores ]]; then
	half=$((peers / 2))
	say "restoring old copies of the homes of peers 0 to $((half - 1)), and then of the others"
	restore_some $(((restores + 1) / 2)) 0 $((half - 1)) "$(seq "$half" $((peers - 1)) | paste -s -d, -)"
	restore_some $((restores / 2)) "$half" $((peers - 1)) "$(seq 0 $((half - 1)) | paste -s -d, -)"
	duration=1s
fi

# commits prints a line for each block: its height, and the second at which most peers had accepted it.
commits() {
	sed -n 's/^{"time":"[^T]*T\([0-9]*\):\([0-9]*\):\([0-9.]*\).*"msg":"block accepted".*"height":\([0-9]*\).*/\4 \1 \2 \3/p' "$dir"/peer-*/peer.log |
		awk '{ t = $2 * 3600 + $3 * 60 + $4; if (NR == 1) first = t; printf "%d %.3f\n", $1, (t - first + 90000) % 86400 }' |
		sort -k1,1n -k2,2n | awk -v most=$((peers / 2 + 1)) '++seen[$1] == most'
}
height() { commits | awk '{ h = $1 } END { print h + 0 }'; }

# lateness WHAT FROM TO prints how late the latest block after the height FROM and up to TO was, and fails
# above 1 s. A block is late by as much as its interval to the block before exceeds the median interval.
lateness() {
	commits | awk -v from="$2" -v to="$3" '$1 > from && $1 <= to { printf "%.3f %d\n", $2 - last, $1 } { last = $2 }' | sort -n |
		awk -v what="$1" '{ gap[NR] = $1; at = $2 } END {
			median = gap[int((NR + 1) / 2)]; late = gap[NR] - median
			printf "%s: %d blocks at intervals of %.2f s (median); the latest, block %d, was %.2f s late\n", what, NR, median, at, late
			exit NR == 0 || late > 1
		}'
}

# leading prints the number of the peer that leads, as peer 0 sees it, or nothing.
leading() {
	local id i
	id=$(bin/peer status --dir "$dir" --peer 0 -o json | sed -n 's/.*"leader":"\([^"]*\)".*/\1/p')
	for ((i = 0; i < peers; i++)); do
		if [[ $(<"$dir/peer-$i/peer-id") == "$id" ]]; then echo "$i"; fi
	done
}

# penalties prints what the peer with a number has penalized others for since its start, and fails if there is something.
penalties() {
	local api metrics
	api=$(sed -n 's/.*"api": "\(.*\)".*/\1/p' "$dir/testnet.json" | sed -n "$(($1 + 1))p")
	metrics=$(curl -fsS "http://$api/metrics") || return
	! grep '^grapevine_p2p_offences_total.* [1-9]' <<<"$metrics" | sed "s/^/peer $1: /"
}

# replace_program FILE VERB stops each peer in order and starts it with another program, while the load goes on.
replace_program() {
	local i pid leads old
	for ((i = 0; i < peers; i++)); do old[i]=$i; done
	cp "$1" "$program.new"
	mv "$program.new" "$program" # what runs keeps the earlier one
	while ((${#old[@]})); do
		sleep 2 # of the load, in a network of both
		kill -0 "$load"
		i=$(printf '%s\n' "${old[@]}" | tail -n 1)
		leads=$(leading)
		if [[ $leader == first && -n $leads && -n ${old[leads]-} ]]; then
			i=$leads
		elif [[ $leader == last && $i == "$leads" ]]; then
			i=$(printf '%s\n' "${old[@]}" | sed -n 1p)
		fi
		unset 'old[i]'
		echo "$2 peer $i at height $(height); the leader is peer ${leads:-unknown}"
		penalties "$i" || penalized=true
		pid=$(net status -o json | tr '{' '\n' | sed -n "s/^\"peer\":$i,.*\"pid\":\([0-9]*\).*/\1/p")
		kill "$pid"
		while kill -0 "$pid" 2>/dev/null; do sleep 0.1; done
		net start "$i"
	done

	sleep 2 # of the load, with the last peer too
	for ((i = 0; i < peers; i++)); do penalties "$i" || penalized=true; done
	bin/peer members --dir "$dir" --peer 0 # shows each peer's release
}

if [[ -n $earlier ]]; then
	say "putting today's program in the place of $earlier's, under load"
	bin/peer testnet load --dir "$dir" --rate "$rate" --duration 24h --size "$size" >"$dir/load.txt" &
	load=$!
	until (($(height) > 1)); do kill -0 "$load" && sleep 0.2; done
	began=$(height)
	replace_program bin/peer upgrading
	upgraded=$(height) switched=''
	if $rollback; then
		say "returning to the program of $earlier, under load"
		replace_program "$program.earlier" 'rolling back'
	elif grep -q '"type": *"raft"' "$dir/peer-0/genesis.json"; then
		say 'switching from Raft to BFT, under load'
		api=$(sed -n 's/.*"api": "\(.*\)".*/\1/p' "$dir/testnet.json" | tail -n 1)
		bin/peer chain propose --ordering bft --key "$dir/administrator.key" --submit --api "$api"
		sleep 5
		switched=$(height)
	fi
	kill "$load" # it prints its result
	wait "$load" || [[ $? == 143 ]]
	load=''
	cat "$dir/load.txt"
	if [[ -n $switched ]]; then
		lateness 'the upgrade' "$began" "$upgraded" || late=true
		lateness 'the switch' "$upgraded" "$switched" || late=true
	elif [[ -n $leader ]]; then
		lateness 'the upgrade' "$began" "$upgraded" || true
	fi
	duration=5s
fi

say "offering $rate transactions a second for $duration"
net load --rate "$rate" --duration "$duration" --size "$size" >"$dir/load.txt" &
load=$!
while $kills && kill -0 "$load" 2>/dev/null; do
	i=${victim:-$((RANDOM % peers))}
	sleep 2
	kill -0 "$load" 2>/dev/null || break
	net kill "$i"
	sleep $((RANDOM % 3))
	net start "$i"
	count=$((count + 1))
done
code=0
wait "$load" || code=$?
load=''
cat "$dir/load.txt"
((code == 0)) || exit "$code"
((count == 0)) || echo "kills and restarts: $count${restores:+, each with an old copy of the home}"

say 'how the blocks spread'
net report --timeout 60s | tail -n 12

say 'checking that every acknowledged transaction stands in every ledger exactly once'
net check --acknowledged --timeout 2m
net status
if $penalized; then echo 'a peer has penalized another one during the upgrade' >&2 && exit 1; fi
if $late; then echo 'a block was more than 1 s late' >&2 && exit 1; fi
