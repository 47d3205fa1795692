#!/usr/bin/env bash
# Checks bft.pml with Spin. scripts/soak.sh --model runs it.
set -euo pipefail

for program in spin gcc; do
	command -v "$program" >/dev/null || {
		echo "scripts/soak.sh: --model needs $program. On Debian or Ubuntu: apt-get install spin gcc" >&2
		exit 1
	}
done

work=$(mktemp -d)
trap 'rm -rf -- "$work"' EXIT
cp "$(dirname "$0")/bft.pml" "$work"
cd "$work"

bounds=() failed=0

# search OPTIMIZATION MACRO… searches the model within the bounds, and writes the verifier's report to report.txt.
# The verifier stores whole states, and -b makes it an error to reach the depth limit.
search() {
	local macros=("${bounds[@]}" "${@:2}")
	spin "${macros[@]/#/-D}" -a bft.pml
	gcc "$1" -w -DSAFETY -DNOREDUCE -DMEMLIM=2048 -o pan pan.c
	./pan -b -n -m100000 -w22 >report.txt || true
}

reported() { grep -qF -- "$1" report.txt; }

fail() {
	failed=1
	echo "FAIL  $1"
	cat report.txt
}

# holds BOUND… wants a complete search without a violation. The bounds apply to the searches after it too.
holds() {
	bounds=("$@")
	printf '\n== %s\n' "$*"
	search -O2
	if reported 'errors: 0' && ! reported 'Search not completed'; then
		echo "ok    no violation in $(awk '/states, stored/ { print $1 }' report.txt) states"
	else
		fail "a violation, or an incomplete search. To see the steps:
  spin ${bounds[*]/#/-D} -run -m100000 bft.pml; spin ${bounds[*]/#/-D} -t -p bft.pml"
	fi
}

# finds NAME [RULE] wants the search to reach a goal, or a violation when the rule is left out.
finds() {
	local what="$1${2:+ without $2}"
	search -O1 "FIND=$1" "WITHOUT=${2:-Nothing}"
	if reported 'assertion violated (found=='; then echo "ok    found $what"; else fail "did not find $what"; fi
}

holds ROUNDS=4
finds SealInLastRound
for rule in VerifyChanges VerifyPrepares VerifyCommits PrepareOnce CommitInRound DecideOnCommits CommitsOfOneRound \
	ChangeQuorum ChangesOfRound RepeatPrepared HighestPrepared VouchedByMany VouchedInRound; do
	finds TwoDecisions "$rule"
done
finds TwoSeals Quorum
finds InvalidDecision PrepareValid

holds ROUNDS=3 CRASHES=1 OVERLAP=1
finds SealInLastRound
for rule in SyncRoundChange SyncPrepare SyncCommit; do
	finds TwoDecisions "$rule"
done
finds EarlyOrphan EarlyOnDecided

holds ROUNDS=2 CRASHES=1 FREEZE=1
for rule in SealQuorum SyncSign SyncFreeze FrozenIsSilent FreezeQuorum; do
	finds SealAboveLocks "$rule"
done

holds HEIGHTS=2 ROUNDS=2 WIPES=1
finds SealAfterReturn
finds TwoDecisions AboveMarker

holds HEIGHTS=2 ROUNDS=1 CRASHES=1 WIPES=1 FREEZE=1 OVERLAP=1
finds SealAfterLoss
finds SealAndFreeze
for rule in Marker FreshMarker NoStateOutside; do
	finds TwoSeals "$rule"
done
finds SealAboveLocks NoAnswerOutside
finds SealAboveLocks FrozenTogether

exit "$failed"
