#!/usr/bin/env bash
# The main job, once, on this machine: builds, starts a testnet of real peers with four
# orderers, submits every line of a file through peers chosen at random, and tells how
# one block has spread. In the middle it kills the leader of the orderers, and goes on.
# Then it cuts a peer off, heals the cut, and checks that all ledgers agree and hold every
# line exactly once. The output fits on two screens.
set -euo pipefail
here=$PWD
cd "$(dirname "$0")/.."

usage() {
	cat <<'HELP'
Usage: scripts/demo.sh [-n PEERS] [--ordering P] [--keep] [--dir DIR] [FILE]

  -n PEERS    how many peers (default 7); with fewer than 4 there is one orderer
  --ordering P
              the protocol of the four orderers: bft (default) or raft
  --keep      leave the network running at the end, and show how to continue
  --dir DIR   where the network's files go (default: a temporary directory that is
              deleted at the end; with --keep .demo, recreated)
  FILE        a transaction per line; empty lines are passed over (default go.sum, or
              README.md where there is none)

Examples:
  scripts/demo.sh
  scripts/demo.sh -n 12 --keep README.md
HELP
}

die() { # wrong usage
	printf 'scripts/demo.sh: %s\n' "$1" >&2
	usage >&2
	exit 2
}

peers=7 keep=false dir='' file='' ordering=''
while (($#)); do
	case $1 in
	-n | --dir | --ordering)
		(($# > 1)) || die "$1 wants a value"
		if [[ $1 == -n ]]; then peers=$2; elif [[ $1 == --dir ]]; then dir=$2; else ordering=$2; fi
		shift
		;;
	--keep) keep=true ;;
	-h | --help) usage && exit 0 ;;
	-*) die "unknown flag $1" ;;
	*)
		[[ -z $file ]] || die "two files: $file and $1"
		file=$1
		;;
	esac
	shift
done
# A relative path is one from where the script was called.
[[ -z $file || $file == /* ]] || file=$here/$file
[[ -z $dir || $dir == /* ]] || dir=$here/$dir
[[ -n $file ]] || { [[ -f go.sum ]] && file=go.sum; } || file=README.md
# As many as testnet/local takes.
[[ $peers =~ ^[1-9][0-9]{0,2}$ ]] && ((peers <= 200)) || die "-n $peers: want 1 to 200 peers"
[[ $ordering =~ ^(bft|raft)?$ ]] || die "--ordering $ordering: want bft or raft"
[[ -z $ordering ]] || ((peers >= 4)) || die "--ordering with -n $peers: fewer than 4 peers have one orderer"
[[ -f $file ]] || die "$file is no file"
[[ -r $file ]] || die "cannot read $file"
lines=$(LC_ALL=C grep -ac $'[^\r]' -- "$file" || true)
((lines > 0)) || die "no lines in $file"
peer=bin/peer

say() { printf '\n== %s\n' "$*"; }
count() { if (($1 == 1)); then echo "1 $2"; else echo "$1 $2s"; fi; }

if [[ -f go.mod ]]; then # else this is what scripts/package.sh has made
	say "building $peer"
	GOGC=${GOGC:-400} go build -o "$peer" ./cmd/peer # a fifth less work for the compiler, where nothing is built yet
fi

temporary='' up=false starting=false fresh=''
if [[ -z $dir ]]; then
	if $keep; then dir=.demo && fresh=--fresh; else dir=$(mktemp -d) && temporary=$dir; fi
fi

# finish runs however the script ends, Ctrl-C included: no process stays behind,
# unless all went well and the network is to be kept.
finish() {
	local code=$?
	trap '' INT TERM
	if $up && ((code >= 130)); then # interrupted
		"$peer" testnet down --dir "$dir" >/dev/null && { $starting || echo 'interrupted, all stopped' >&2; }
	elif $up && ! { $keep && ((code == 0)); }; then
		"$peer" testnet down --dir "$dir" || ((code)) || code=1
	fi
	if [[ -n $temporary ]]; then
		rm -rf -- "$temporary"
	fi
	exit "$code"
}
trap finish EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

say "starting $(count "$peers" peer) on this machine"
started=$SECONDS
small=$((lines / 20 > 5 ? lines / 20 : 5)) # transactions a block, so that there are some to watch
# With the default fan-out, push alone would reach every peer of so small a network.
settings=(--block-max-txs "$small" --latency 10ms --fanout 2 --log-gossip)
((peers < 4)) || settings+=(--orderers 4)
[[ -n $fresh || ! -f $dir/testnet.json ]] || settings=() # it has its own
[[ -z $ordering ]] || settings+=(--ordering "$ordering")
up=true starting=true # from here on there may be processes; while it starts them peer says how that ends
"$peer" testnet up -n "$peers" --dir "$dir" $fresh ${settings[@]+"${settings[@]}"} >/dev/null || {
	code=$?
	up=false # it leaves none when it fails
	exit "$code"
}
starting=false
[[ ${settings[*]-} != *--fanout* ]] || echo 'The fan-out is only 2, so that push misses some peers, and pull has to repair that.'

net() { "$peer" testnet "$@" --dir "$dir"; }

# status prints a number of the network's status.
status() { net status -o json | sed -n "s/.*\"$1\": *\([0-9]*\).*/\1/p"; }

# tell prints the story of a recent block: of one that push has not brought to all, if there is one.
tell() {
	local height story
	for height in $(net logs --tail 200 | sed -n 's/.*block accepted  height=\([0-9]*\) .*via=pull.*/\1/p' | sort -nu); do
		story=$(net story "$height")
		[[ $story != *'nobody chose it'* ]] || break
	done
	echo "${story:-$(net story)}"
}

# since_cut PEER prints a peer's log from the last cut on.
since_cut() { net logs "$1" | awk '/>>> cut / { n = 0 } { line[n++] = $0 } END { for (i = 0; i < n; i++) print line[i] }'; }

# logged PEER TEXT prints the lines with a text that a peer's log has since the cut. It waits for one for up to 15 s.
logged() {
	local deadline=$((SECONDS + 15))
	until since_cut "$1" | grep -F "$2"; do
		((SECONDS < deadline)) || return 0
		sleep 0.5
	done
}

killed=''
if (($(status orderers) > 1 && lines > 1)); then
	# The line of the file with which its first half ends; empty lines do not count.
	half=$(LC_ALL=C grep -an $'[^\r]' -- "$file" | sed -n "$((lines / 2))p" | cut -d: -f1)
	say "submitting the first half of the $lines lines of $file, and following one block"
	head -n "$half" -- "$file" | net submit - --wait
	tell

	say 'killing the leader, which makes the blocks, and submitting the second half'
	killed=$(net kill leader)
	echo "$killed"
	killed=${killed//[^0-9]/}
	tail -n "+$((half + 1))" -- "$file" | net submit - --wait
	net story -o json | sed -n 's/.*"producer":\([0-9]*\).*/The other orderers have replaced it: peer \1 has made the last block./p' ||
		true # an existing testnet may log no blocks
	net start "$killed"
else
	say "submitting the $(count "$lines" line) of $file, and following one block"
	net submit "$file" --wait
	tell
fi

# An existing testnet may have no links. The chain must go on without the peer, so it is not the leader.
if ((peers > 1)) && [[ -d $dir/testnet-links ]]; then
	cut=$((peers - 1))
	((peers > 4)) || cut=${killed:-$cut}
	witness=$(((cut + 1) % peers))

	say "cutting peer $cut off, while the others commit random transactions"
	net cut "$cut" >/dev/null
	logged "$witness" '>>> cut '
	net load --rate 10 --duration 8s --through "$witness" >/dev/null
	logged "$witness" "member is dead  peer=peer-$cut "

	net heal "$cut" >/dev/null
	logged "$witness" '>>> heal '
	logged "$witness" "member is back  peer=peer-$cut "
fi

say "checking that all ledgers agree and hold every line of $file exactly once"
net check "$file"

say 'how the blocks came: push spreads them, pull fills small gaps, and catch-up long ones'
net report --by-peer

if $keep; then
	api=$("$peer" testnet status --dir "$dir" -o json | sed -n 's/.*"api": *"\([^"]*\)".*/\1/p' | head -1)
	say "done in $((SECONDS - started)) s; the network keeps running. Watch it in a browser: http://$api/"
	echo "While you do, the first of these gives it something to spread. In $PWD:"
	cat <<NEXT
  $peer testnet load --rate 20 --duration 10m --dir $dir
  $peer testnet status --dir $dir
  $peer testnet watch --dir $dir
  $peer testnet story --dir $dir
  $peer testnet kill $((peers - 1)) --dir $dir
  $peer testnet start $((peers - 1)) --dir $dir
  $peer testnet cut leader --dir $dir
  $peer testnet heal --dir $dir
  $peer testnet report --dir $dir
  $peer testnet down --dir $dir
NEXT
else
	say "done in $((SECONDS - started)) s"
fi
