#!/usr/bin/env bash
# The main job, once, on this machine: builds, starts a testnet of real peers with four
# orderers, submits every line of a file through peers chosen at random, and shows how
# each block spreads. In the middle it kills the leader of the orderers, and goes on.
# Then it cuts a peer off, heals the cut, checks that all ledgers agree and hold every
# line exactly once, and shows which blocks came by push, by pull and by catch-up.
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
		say 'stopping the network'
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
small=$((lines / 20 > 25 ? lines / 20 : 25)) # transactions a block, so that there are some to watch
# With the default fan-out, push alone would reach every peer of so small a network.
settings=(--block-max-txs "$small" --latency 10ms --fanout 2)
((peers < 4)) || settings+=(--orderers 4)
[[ -n $fresh || ! -f $dir/testnet.json ]] || settings=() # it has its own
[[ -z $ordering ]] || settings+=(--ordering "$ordering")
up=true starting=true # from here on there may be processes; while it starts them peer says how that ends
"$peer" testnet up -n "$peers" --dir "$dir" $fresh ${settings[@]+"${settings[@]}"} || {
	code=$?
	up=false # it leaves none when it fails
	exit "$code"
}
starting=false
[[ ${settings[*]-} != *--fanout* ]] || echo 'The fan-out is only 2, so that push misses some peers, and pull has to repair that.'

# status prints a number of the network's status.
status() { "$peer" testnet status --dir "$dir" -o json | sed -n "s/.*\"$1\": *\([0-9]*\).*/\1/p"; }

killed=''
if (($(status orderers) > 1 && lines > 1)); then
	# The line of the file with which its first half ends; empty lines do not count.
	half=$(LC_ALL=C grep -an $'[^\r]' -- "$file" | sed -n "$((lines / 2))p" | cut -d: -f1)
	say "submitting the first half of the $lines lines of $file, and watching the blocks spread"
	head -n "$half" -- "$file" | "$peer" testnet submit - --dir "$dir" --watch

	say 'killing the leader, which makes the blocks'
	killed=$("$peer" testnet kill leader --dir "$dir")
	echo "$killed"
	killed=${killed//[^0-9]/}

	say 'submitting the second half: its blocks come as soon as the other orderers have replaced the leader'
	tail -n "+$((half + 1))" -- "$file" | "$peer" testnet submit - --dir "$dir" --watch

	say 'another orderer leads'
	"$peer" testnet status --dir "$dir"
else
	say "submitting the $(count "$lines" line) of $file, and watching the blocks spread"
	"$peer" testnet submit "$file" --dir "$dir" --watch
fi

say 'how each block spread'
"$peer" testnet report --dir "$dir"

if [[ -n $killed ]]; then
	say "starting peer $killed again, which fetches what it has missed"
	"$peer" testnet start "$killed" --dir "$dir"
fi

# An existing testnet may have no links. The chain must go on without the peer, so it is not the leader.
cut=''
if ((peers > 1)) && [[ -d $dir/testnet-links ]]; then
	cut=$((peers - 1))
	((peers > 4)) || cut=${killed:-$cut}
	say "cutting peer $cut off, while the others commit random transactions for five seconds"
	"$peer" testnet cut "$cut" --dir "$dir"
	"$peer" testnet load --rate 20 --duration 5s --through "$(((cut + 1) % peers))" --dir "$dir" >/dev/null
	"$peer" testnet status --dir "$dir" | grep -Ev '^(link of|partition:)'

	say 'healing the cut'
	"$peer" testnet heal "$cut" --dir "$dir"
fi

say "checking that all ledgers agree and hold every line of $file exactly once"
"$peer" testnet check "$file" --dir "$dir"

if [[ -n $cut ]]; then
	say "how the blocks came: push spreads them, pull fills small gaps, and catch-up long ones"
	"$peer" testnet report --by-peer --dir "$dir"
fi

if $keep; then
	api=$("$peer" testnet status --dir "$dir" -o json | sed -n 's/.*"api": *"\([^"]*\)".*/\1/p' | head -1)
	say "done in $((SECONDS - started)) s; the network keeps running. Watch it in a browser: http://$api/"
	echo "While you do, the first of these gives it something to spread. In $PWD:"
	cat <<NEXT
  $peer testnet load --rate 20 --duration 10m --dir $dir
  $peer testnet status --dir $dir
  $peer testnet watch --dir $dir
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
