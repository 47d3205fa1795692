#!/usr/bin/env bash
# Plays the comparisons of docs/benchmarks.md again, and says where their figures differ from
# the committed ones, or compares two revisions. Needs Go, and takes all else from go.mod.
set -euo pipefail
cd "$(dirname "$0")/.."

usage() {
	cat <<'HELP'
Usage: scripts/bench.sh [--quick] [--update] [--only NAMES] [--protocol NAMES] [--seeds N] [--jobs N]
       scripts/bench.sh --estimate
       scripts/bench.sh --tables
       scripts/bench.sh --against REVISION [--candidate REVISION] [--only NAMES] [--seed N] [--seeds N] [--jobs N]

Runs every comparison (testnet/bench/results.json lists them), prints its tables as
Markdown, and names each figure that differs from testnet/bench/results.json by more
than its margin: in the event world nothing while its code is the same, else 10 %; in
the packet world, which does not repeat, 30 %; for the largest latency twice that. It
exits with 1 if there is one.

  --quick      the event world alone
  --update     write the results and the documents' tables instead of failing;
               after an interrupt the same command continues
  --only       these runs alone; * matches any text
  --protocol   the rows of these protocols alone
  --seeds      so many seeds for each row of an update
  --jobs       so many seeds at once
  --estimate   list the runs of an update with their processor time, and run nothing
  --tables     print the tables of the committed results, and run nothing

With --against it says what has become worse since a revision, in about ten minutes on two
cores. It runs the scenarios of testnet/bench/against.txt with the lab programs of both,
lists the figures that differ by more than 15 % and beyond the noise, and exits with 1 if
one is that much worse. The programs stay in bin/revisions.

  --candidate  the newer revision; by default the files of this checkout
  --seed       the first seed, which also draws the networks
  --seeds      at least so many seeds for each scenario; those that differ get up to 9

Examples:
  scripts/bench.sh --against origin/main
  scripts/bench.sh --quick
  scripts/bench.sh --estimate --protocol grapevine
  scripts/bench.sh --update --only 'txs-*' --jobs 2 && git diff
HELP
}

# Prints the commit that a flag's value names.
commit_of() {
	git rev-parse --quiet --verify --end-of-options "$2^{commit}" && return
	printf 'scripts/bench.sh: %s "%s": want a revision of this Git clone, such as origin/main\n' "$1" "$2" >&2
	return 2
}

# Builds the lab program of a commit, unless an earlier run has.
build_revision() (
	local program=$PWD/bin/revisions/$1/lab
	[[ ! -x $program ]] || return 0

	echo "building lab of revision $1" >&2
	source=$(mktemp -d)
	trap 'rm -rf -- "$source"' EXIT
	git archive "$1" | tar -x -C "$source"
	go build -C "$source" -buildvcs=false -o "$program.new" ./cmd/lab
	mv "$program.new" "$program"
)

flags=() revisions=()
while (($#)); do
	case $1 in
	-h | --help) usage && exit 0 ;;
	--quick | --update | --tables | --estimate) flags+=("$1") ;;
	--against | --candidate)
		commit=$(commit_of "$1" "${2-}")
		revisions+=("${commit:0:12}")
		flags+=("$1=bin/revisions/${commit:0:12}/lab")
		shift
		;;
	--only | --protocol | --seed | --seeds | --jobs)
		flags+=("$1=${2-}")
		(($# == 1)) || shift
		;;
	*)
		printf 'scripts/bench.sh: unknown argument %s\n' "$1" >&2
		usage >&2
		exit 2
		;;
	esac
	shift
done

for revision in ${revisions[@]+"${revisions[@]}"}; do build_revision "$revision"; done
mkdir -p testnet/bench
go build -o bin/lab ./cmd/lab
exec bin/lab bench ${flags[@]+"${flags[@]}"}
