#!/usr/bin/env bash
# Runs the quick tests, or with --all every check that a change must pass. It installs no system
# packages, and continues after a step has failed, so that one run reports all failures.
# The program in scripts/suite runs the steps.
set -uo pipefail
cd "$(dirname "$0")/.." || exit

usage() {
	cat <<'HELP'
Usage: scripts/test.sh [--all | --rest | --changed [REVISION] | STEP…]

Without arguments it runs the quick steps, which need only Go and take a few minutes:
  short      go test -short
  demo       the demo in small: 4 peers, 300 lines

--all continues with these steps, and --rest runs them alone:
  format     gofmt, of everything that is not generated
  generated  the generated code is that of the .proto files
  modules    go.mod and go.sum are tidy
  vet        go vet
  lint       staticcheck; no switch over messages or effects forgets one
  scripting  the linters and type checkers of Python and JavaScript, ShellCheck and actionlint
  race       the slow tests; where a package is concurrent, all ordinary ones with the race detector
  large      the tests named TestLarge…, without it
  soak       the tests named TestSoak…, except the campaigns of scripts/soak.sh
  clients    the clients of all three languages against real peers, through faulty links
  fuzz       every fuzz target, for FUZZTIME (default 10000x: so many inputs)
  browser    the page that nodes serve, in Chromium, of a testnet under load
  chart      the Helm chart renders what its values ask for, and the alerts fire in time
  package    this platform's archive, unpacked outside the checkout, commits a transaction

Those need Git, a C compiler, Python with cryptography, Node, npm, micromamba, OpenSSL, OpenSSH,
curl, jq, strace, HAProxy, promtool, ShellCheck and Chromium, and a few tests need root. A step or
test that cannot run is skipped, and named at the end. If CI is set, that is a failure, unless
scripts/suite/elsewhere.txt names the job that runs the test. On Debian, .ci/run installs the packages.
On macOS, the steps browser and package need GNU's tar and coreutils.

--changed runs what your changes affect: all tests of the edited packages, the quick tests of
the packages that use them, and the steps that check such files. It takes the uncommitted
changes, or all since your branch has left REVISION.

The steps run side by side. The end of the output has their times, and the slowest tests.

Examples:
  scripts/test.sh
  scripts/test.sh --changed origin/main
  scripts/test.sh --all
  scripts/test.sh format vet lint
HELP
}

quick=(short demo)
rest=(format generated modules vet lint scripting race large soak clients fuzz browser chart package)
all=("${quick[@]}" "${rest[@]}")

die() {
	printf 'scripts/test.sh: %s\n' "$1" >&2
	usage >&2
	exit 2
}

since=''
case $* in
'') steps=("${quick[@]}") ;;
--all) steps=("${all[@]}") ;;
--rest) steps=("${rest[@]}") ;;
--changed | '--changed '*)
	(($# <= 2)) || die "--changed wants at most one revision, not ${*:2}"
	since=$(git merge-base -- "${2-HEAD}" HEAD) || die "--changed ${2-HEAD}: want a revision of this Git clone"
	steps=(short large) # decides only what is prepared
	;;
-h | --help) usage && exit 0 ;;
*) steps=("$@") ;;
esac
for step in "${steps[@]}"; do
	if [[ $step == *" "* || " ${all[*]} " != *" $step "* ]]; then
		die "there is no step $step"
	fi
done
if ! command -v go >/dev/null; then
	echo 'scripts/test.sh: go is not on the PATH: install Go 1.26.6 or later' >&2
	exit 1
fi

# Compilers, linters and simulated networks spend a sixth of their time on collecting
# garbage that there is room for: the largest, staticcheck, takes 1 GB so.
export GOGC=${GOGC:-400}

# By default each test program with the race detector sleeps for a second at its end.
export GORACE=${GORACE:-atexit_sleep_ms=0}

# Runs a long command. Bash would delay its traps until the end of one in the foreground.
interruptible() {
	"$@" &
	wait $!
}

# Ends that command, waits until it has cleaned up, and exits with a code.
stop() {
	local pid
	for pid in $(jobs -p); do kill "$pid" 2>/dev/null; done
	wait
	exit "$1"
}

work=$(mktemp -d)
trap 'rm -rf -- "$work"' EXIT
trap 'stop 130' INT
trap 'stop 143' TERM

# Paths are never patterns or lists of words: the tests' temporary directories have brackets, a space and a letter that is not ASCII.
export TMPDIR="$work/t [é]"
mkdir -m 1777 "$TMPDIR" && chmod a+x "$work" || exit

# Records that a part of the tests does not run, and why.
skip() { printf 'skipped %s\n' "$1" | tee -a "$work/skipped"; }

# Succeeds if one of the given steps is to run.
runs() {
	local step
	for step; do [[ " ${steps[*]} " != *" $step "* ]] || return 0; done
	return 1
}

# Builds the programs once for the tests of all packages. Like scripts/demo.sh it sets no flags of
# the compiler, so both share the build cache with plain go commands.
build_programs() {
	echo 'building the programs'
	export CLITEST_PROGRAMS=$work/programs
	interruptible go build -o "$CLITEST_PROGRAMS/" ./cmd/peer ./cmd/lab ./examples/kvstore && chmod a+x "$CLITEST_PROGRAMS"
}

can_detect_races() { [[ $(go env CGO_ENABLED) == 1 ]] && command -v "$(go env CC)" >/dev/null; }

flags=(-work "$work" -changed "$since")
if runs race && ! can_detect_races; then
	skip 'the race detector: it needs a C compiler, and CGO_ENABLED must not be 0'
	flags+=(-race=false)
fi

red=0
if runs short race large soak clients browser; then build_programs || red=1; fi
export SUITE_WORK=$work
interruptible go build -o "$work/suite" ./scripts/suite && interruptible "$work/suite" "${flags[@]}" "${steps[@]}" || red=1

if [[ -s $work/skipped ]]; then
	sort -u "$work/skipped"
	[[ -z ${CI-} ]] || { echo 'CI is set, so nothing may be skipped' && red=1; }
fi

if ((red)); then word=RED; else word=green; fi
printf '%s after %d s\n' "$word" "$SECONDS"
if (($# == 0)); then
	printf '\nLeft out: %s.\n' "${rest[*]}"
	echo 'scripts/test.sh --all runs these steps too, and --help describes them.'
fi
exit $red
