#!/usr/bin/env bash
# Plays the comparisons of docs/benchmarks.md again, and says where their figures differ from
# the committed ones. Needs Go, and takes all else from go.mod.
set -euo pipefail
cd "$(dirname "$0")/.."

usage() {
	cat <<'HELP'
Usage: scripts/bench.sh [--quick] [--update] [--only NAMES] [--protocol NAMES] [--seeds N] [--jobs N]
       scripts/bench.sh --estimate
       scripts/bench.sh --tables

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

Examples:
  scripts/bench.sh --quick
  scripts/bench.sh --estimate --protocol grapevine
  scripts/bench.sh --update --only 'txs-*' --jobs 2 && git diff
HELP
}

flags=()
while (($#)); do
	case $1 in
	-h | --help) usage && exit 0 ;;
	--quick | --update | --tables | --estimate) flags+=("$1") ;;
	--only | --protocol | --seeds | --jobs)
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
mkdir -p testnet/bench
go build -o bin/lab ./cmd/lab
exec bin/lab bench ${flags[@]+"${flags[@]}"}
