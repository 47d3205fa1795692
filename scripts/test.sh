#!/usr/bin/env bash
# Runs the quick tests, or with --all every check that a change must pass. It installs no system
# packages, and continues after a step has failed, so that one run reports all failures.
set -uo pipefail
cd "$(dirname "$0")/.." || exit

usage() {
	cat <<'HELP'
Usage: scripts/test.sh [--all | --rest | STEP…]

Without arguments it runs the quick steps, which need only Go and take a few minutes:
  short      go test -short
  demo       the demo in small: 4 peers, 300 lines

--all continues with these steps, and --rest runs them alone:
  format     gofmt, of everything that is not generated
  generated  the generated code is that of the .proto files
  modules    go.mod and go.sum are tidy
  vet        go vet
  lint       staticcheck; no switch over messages or effects forgets one
  scripting  the linters and type checkers of Python and JavaScript
  race       the ordinary tests, with the race detector, in random order
  large      the tests named TestLarge…, without it
  soak       the tests named TestSoak…, except the campaigns of scripts/soak.sh
  clients    the clients of all three languages against real peers, through faulty links
  fuzz       every fuzz target, for FUZZTIME (default 10000x: so many inputs)
  browser    the page that nodes serve, in Chromium, of a testnet under load
  package    this platform's archive, unpacked outside the checkout, commits a transaction

Those need Git, a C compiler, Python with cryptography, Node, npm, micromamba, OpenSSL, OpenSSH,
curl, jq and Chromium, and a few tests need root. What cannot run is skipped, and named at the
end. If CI is set, that is a failure. On Debian, .ci/run installs the packages. On macOS, the
steps browser and package need GNU's tar and coreutils.

Examples:
  scripts/test.sh
  scripts/test.sh --all
  scripts/test.sh format vet lint
HELP
}

quick=(short demo)
rest=(format generated modules vet lint scripting race large soak clients fuzz browser package)
all=("${quick[@]}" "${rest[@]}")

case $* in
'') steps=("${quick[@]}") ;;
--all) steps=("${all[@]}") ;;
--rest) steps=("${rest[@]}") ;;
-h | --help) usage && exit 0 ;;
*) steps=("$@") ;;
esac
for step in "${steps[@]}"; do
	if [[ $step == *" "* || " ${all[*]} " != *" $step "* ]]; then
		printf 'scripts/test.sh: there is no step %s\n' "$step" >&2
		usage >&2
		exit 2
	fi
done
if ! command -v go >/dev/null; then
	echo 'scripts/test.sh: go is not on the PATH: install Go 1.26.6 or later' >&2
	exit 1
fi

# Compilers, linters and simulated networks spend a sixth of their time on collecting
# garbage that there is room for: the largest, staticcheck, takes 1 GB so.
export GOGC=${GOGC:-400}

# The exit code of a step that has not run.
skipped=77

work=$(mktemp -d)
trap 'rm -rf -- "$work"' EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

# Paths are never patterns or lists of words: the tests' temporary directories have brackets, a space and a letter that is not ASCII.
export TMPDIR="$work/t [é]"
mkdir -m 1777 "$TMPDIR" && chmod a+x "$work" || exit

# Records that a part of the tests does not run, and why.
skip() { printf 'skipped %s\n' "$1" | tee -a "$work/skipped"; }

# Records which programs and privileges are missing, since the tests that need them skip themselves in silence.
note_missing() {
	local program
	for program in curl jq node openssl ssh-agent; do
		command -v "$program" >/dev/null || skip "the tests that need $program"
	done

	# The tests take the first Python that has the package.
	python3 -c 'import cryptography' 2>/dev/null ||
		/usr/bin/python3 -c 'import cryptography' 2>/dev/null ||
		skip 'the tests that need Python with the package cryptography'

	unshare --mount true 2>/dev/null || skip 'the tests that need root, and mount file systems in namespaces of their own'
	{ [[ -c /dev/net/tun ]] && unshare --net ip link; } >/dev/null 2>&1 || skip 'the tests that need root, /dev/net/tun and the program ip'
}

# Builds the programs once for the tests of all packages. Like scripts/demo.sh it sets no build
# flags, so both share the build cache with plain go commands.
build_programs() {
	[[ ! -d $work/programs ]] || return 0
	echo 'building peer and lab'
	go build -o "$work/programs/" ./cmd/peer ./cmd/lab || return
	chmod a+x "$work/programs"
}

# Runs go test. Vet has a step of its own. The time-out ends tests that hang, and not those on a busy machine.
go_test() {
	build_programs || return
	CLITEST_PROGRAMS=$work/programs go test -vet=off -count=1 -timeout 1h "$@"
}

# Fails unless Git can list the sources. A step would otherwise find no packages, and pass.
need_git() {
	git ls-files --error-unmatch go.mod >/dev/null && return
	echo 'this step needs Git, and a checkout that it can read'
	return 1
}

# Lists the Go files that people wrote, committed or not, with Git's pathspecs for further exceptions.
sources() { git ls-files --cached --others --exclude-standard -z -- '*.go' ':!*.pb.go' ':!*.connect.go' "$@"; }

# Lists the packages whose tests have a line that matches, except those with a step of their own.
packages_where() {
	sources ':!web/browser' ':!internal/test/clientsuite' | xargs -0 grep -lE "$1" -- |
		grep '_test\.go$' | xargs -r -n1 dirname | sed 's|^|./|' | sort -u
}

# Copies the output of go test, and puts the count of finished packages before each result.
count_packages() {
	local total=$1 finished=0 line result=$'^(ok  |FAIL)\t'
	while IFS= read -r line; do
		if [[ $line =~ $result ]]; then
			finished=$((finished + 1))
			printf '[%3d/%d] ' "$finished" "$total"
		fi
		printf '%s\n' "$line"
	done
}

short() {
	local listed packages
	listed=$(go list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' ./...) || return
	read -rd '' -a packages <<<"$listed"
	go_test -short "${packages[@]}" | count_packages "${#packages[@]}"
}

demo() {
	for i in {1..300}; do echo "line $i of the demo in small"; done >"$work/lines"
	scripts/demo.sh -n 4 "$work/lines"
}

format() {
	local bad
	bad=$(sources | xargs -0 gofmt -l) || return
	[[ -z $bad ]] || {
		printf 'not formatted, run gofmt -w on:\n%s\n' "$bad"
		return 1
	}
}

vet() { go vet ./...; }

# staticcheck, and that whoever tells messages or effects apart (interfaces marked
# sumtype:decl) knows all of them.
lint() { go run honnef.co/go/tools/cmd/staticcheck ./... && go run github.com/alecthomas/go-check-sumtype/cmd/go-check-sumtype ./...; }

scripting() {
	scripts/lint/run.sh
	local code=$?
	((code != skipped)) || skip 'a part of the step scripting: it needs npm and micromamba'
	return $code
}

# The generated files with their checksums.
generated_now() { find . -name '.?*' -prune -o \( -name '*.pb.go' -o -name '*.connect.go' \) -type f -exec cksum {} + | sort -k3; }

generated() {
	generated_now >"$work/before" && scripts/generate.sh && generated_now >"$work/after" || return
	diff "$work/before" "$work/after" || {
		echo 'the generated code was stale; scripts/generate.sh has just renewed it: commit it'
		return 1
	}
}

modules() {
	go mod tidy -diff && go mod verify
}

# Tests in bubbles of virtual time run on one processor here: on two, Go 1.26 lets
# timers of a bubble run at the same time in one context of the race detector, which
# then ends by SIGSEGV or a CHECK of its own (golang/go#78156). A race is still found:
# it is looked for in the order of events, not in what happens to coincide.
race() {
	local flags=(-shuffle=on -skip '^Test(Large|Soak)[A-Z]') in_bubbles others failed=0
	need_git || return
	note_missing
	if [[ $(go env CGO_ENABLED) == 1 ]] && command -v "$(go env CC)" >/dev/null; then
		flags+=(-race)
	else
		skip 'the race detector: it needs a C compiler, and CGO_ENABLED must not be 0'
	fi

	read -rd '' -a in_bubbles < <(packages_where '"testing/synctest"$')
	read -rd '' -a others < <(packages_where '^func (Test|Example|Fuzz)' | grep -vxFf <(printf '%s\n' "${in_bubbles[@]}"))
	go_test "${flags[@]}" -cpu 1 "${in_bubbles[@]}" || failed=1
	go_test "${flags[@]}" "${others[@]}" || failed=1
	return $failed
}

# Runs the tests whose names begin with a prefix. Each package gets one processor: the goroutines
# of a simulated network wake each other all the time, and a second one would mostly look for work.
tests_named() {
	local packages
	need_git || return
	note_missing
	read -rd '' -a packages < <(packages_where "^func $1[A-Z]")
	go_test -shuffle=on -cpu 1 -run "^$1[A-Z]" "${packages[@]}"
}

large() { tests_named TestLarge; }

soak() { tests_named TestSoak; }

clients() {
	note_missing
	go_test ./internal/test/clientsuite
}

# What guides the fuzzer is built into the target's package alone. With -fuzz all that it imports would be
# built anew, and the inputs that interest the fuzzer would be theirs. Our other decoders have their own targets.
#
# A number of inputs, not a time: when the time is up just as an input runs, go test
# now and then reports "context deadline exceeded" as a failure that found nothing.
fuzz() {
	local package target failed=0 count=0
	while read -r package; do
		go test -vet=off -c -gcflags=-d=libfuzzer -o "$work/fuzz" "$package" || { failed=1 && continue; }
		while read -r target; do
			printf -- '-- %s %s\n' "$package" "$target"
			count=$((count + 1))
			(cd "$package" && "$work/fuzz" -test.run '^$' -test.fuzz "^$target\$" -test.fuzztime "${FUZZTIME:-10000x}" -test.fuzzcachedir "$work/inputs") || failed=1
		done < <(grep -hoE '^func Fuzz[A-Za-z0-9_]*' "$package"/*_test.go | sed 's/^func //')
	done < <(packages_where "^func Fuzz")
	echo "$count targets"
	((count > 0 && failed == 0))
}

# axe-core looks for what keeps people from using a page. It is fetched each time, and is the one that is meant.
axe=4.14.1
axe_hash=1477dafa598d8d065f273d6af302aa203c02e83131707b7fa648cd41bd3d6b734f8c22a0dab86ee6a6f64b8afbe804b214d36db85a2826965edfb3a0b9d546b5

browser() {
	local chromium
	chromium=$(type -P chromium || type -P chromium-browser || type -P google-chrome)
	if [[ -z $chromium ]] || ! command -v npm >/dev/null; then
		skip 'the step browser: it needs Chromium and npm'
		return $skipped
	fi

	(
		cd "$work" && npm pack --silent --prefer-offline "axe-core@$axe" >/dev/null &&
			echo "$axe_hash  axe-core-$axe.tgz" | sha512sum --check --quiet && tar -xzf "axe-core-$axe.tgz" package/axe.min.js
	) || return
	GRAPEVINE_BROWSER=$chromium GRAPEVINE_AXE=$work/package/axe.min.js go_test ./web/browser
}

package() (
	local code=0
	scripts/package.sh --dir "$work/dist" --trial && cd "$work/dist" && sha256sum --check --quiet ./*.sha256 &&
		tar -xzf ./*.tar.gz && cd grapevine-*/ || return
	ls docs/spec/README.md clients/js/{package.json,grapevine.js,commit.js,peers.js,sharing.js,types.d.ts} examples/{auditlog/auditlog,sqlite/mirror}.py \
		clients/python/{pyproject.toml,grapevine/{__init__.py,_peers.py,_sharing.py,py.typed}} >/dev/null || return
	scripts/testnet.sh up -n 1 || return
	bin/peer tx submit 'by the archive' --wait --dir .testnet --key .testnet/client.key || code=$?
	scripts/testnet.sh down && return "$code"
)

summary='' red=0
for step in "${steps[@]}"; do
	printf '\n== %s\n' "$step"
	begun=$SECONDS
	"$step"
	case $? in
	0) word=ok ;;
	"$skipped") word=skipped ;;
	*) word=FAILED red=1 ;;
	esac

	line=$(printf '%-10s %-7s %4d s' "$step" "$word" $((SECONDS - begun)))
	printf -- '-- %s\n' "$line"
	summary+="$line"$'\n'
done

printf '\n%s' "$summary"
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
