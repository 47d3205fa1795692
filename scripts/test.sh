#!/usr/bin/env bash
# The one definition of green. It runs every step even when one fails, so that one run reports
# all failures.
#
# Tests named TestLarge… take much memory or are slowed too much by the race
# detector (large bubbles, bursts): they run without it, in a step of their own. So do all
# tests of packages that start no goroutines: it could find nothing there. Tests named
# TestSoak… take too long for every change: scripts/soak.sh --long runs them.
set -uo pipefail
cd "$(dirname "$0")/.."

usage() {
	cat <<'HELP'
Usage: scripts/test.sh [STEP…]

Runs every step, or the named ones:
  format     gofmt, of everything that is not generated
  vet        go vet
  lint       staticcheck; no switch over messages or effects forgets one
  scripting  the linters and type checkers of Python and JavaScript
  generated  the generated code is that of the .proto files
  modules    go.mod and go.sum are tidy
  race       the tests of packages that start goroutines, with the race detector, in
             random order; but not the large ones
  large      the tests named TestLarge…, and those of all other packages, without it
  clients    the clients of all three languages against real peers, through faulty links
  fuzz       every fuzz target, for FUZZTIME (default 10000x: so many inputs)
  browser    the page that nodes serve, in Chromium, of a testnet under load
  demo       the demo in small: 4 peers, 300 lines
  package    this platform's archive, unpacked outside the checkout, commits a transaction
Large, modules, vet, lint and scripting start with race. Fuzz, browser, demo and package start with clients.

The steps need a C compiler, Python with cryptography, Node, npm, OpenSSL, OpenSSH and Chromium.
As root, the script first names and installs those that are missing. Otherwise it skips what
needs them, and says so at the end. If CI is set, that is a failure. The same holds for
micromamba, which the step scripting needs for Python, and which is never installed.
For a quick check with Go alone, run go test -short ./...

Example: scripts/test.sh format vet lint
HELP
}

steps=(format generated race clients large fuzz browser demo package modules vet lint scripting)
case ${1-} in -h | --help) usage && exit 0 ;; esac
for step in "$@"; do
	if [[ ! " ${steps[*]} " == *" $step "* ]]; then
		printf 'scripts/test.sh: there is no step %s\n' "$step" >&2
		usage >&2
		exit 2
	fi
done
if (($#)); then steps=("$@"); fi

# Compilers, linters and simulated networks spend a sixth of their time on collecting
# garbage that there is room for: the largest, staticcheck, takes 1 GB so.
export GOGC=${GOGC:-400}

# Freed pages stay mapped until the kernel needs them, so the next test does not fault them in again.
export GODEBUG=madvdontneed=0${GODEBUG:+,$GODEBUG}

# The build cache serves every checkout, wherever it is. Nobody debugs the programs, and
# without DWARF they are compiled a fifth faster, and linked much faster.
export GOFLAGS="${GOFLAGS-} -trimpath -gcflags=all=-dwarf=false -ldflags=-w"

# How long the tests of a package may take: it is to end those that hang, and not those on a slow or busy machine.
hang=1h

# The exit code of a step that has not run.
skipped=77

# Tests sync thousands of small files, and the linker writes gigabytes. Unless TMPDIR is set, all that stays in memory if 12 GiB are free.
fits_in_memory() {
	local least=$((12 << 20))
	grep ' /dev/shm tmpfs ' /proc/mounts | grep -qv noexec &&
		(($(df -Pk /dev/shm | awk 'END { print $4 }') > least && $(awk '/^MemAvailable/ { print $2 }' /proc/meminfo) > least))
}
if [[ -z ${TMPDIR-} ]] && fits_in_memory 2>/dev/null; then export TMPDIR=/dev/shm; fi

work=$(mktemp -d)
trap 'rm -rf -- "$work"' EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

# Paths are never patterns or lists of words: the tests' temporary directories have brackets, a space and a letter that is not ASCII.
export TMPDIR="$work/t [é]"
mkdir -m 1777 "$TMPDIR" && chmod a+x "$work" || exit

# Go files that people wrote, whether or not they are committed yet; but not those of the arguments.
sources() { git ls-files --cached --others --exclude-standard -z -- '*.go' ':!*.pb.go' ':!*.connect.go' "${@/#/:!}"; }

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
# sumtype:decl) knows all of them. The command go tool would ignore GOFLAGS, and compile the standard library again.
lint() { go run honnef.co/go/tools/cmd/staticcheck ./... && go run github.com/alecthomas/go-check-sumtype/cmd/go-check-sumtype ./...; }

scripting() {
	scripts/lint/run.sh
	local code=$?
	((code != skipped)) || skip 'a part of the step scripting: it needs npm and micromamba'
	return $code
}

# The generated files with their hashes.
generated_now() { find . -name '.?*' -prune -o \( -name '*.pb.go' -o -name '*.connect.go' \) -type f -exec sha256sum {} + | sort -k2; }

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

# Records that a part of the tests does not run, and why.
skip() { printf 'skipped %s\n' "$1" | tee -a "$work/skipped"; }

runs() { [[ " ${steps[*]} " =~ \ ($1)\  ]]; }

a_compiler() { command -v "$(go env CC)"; }
a_chromium() { type -P chromium || type -P chromium-browser || type -P google-chrome; }

# The tests of Python programs take the first Python that has the package.
cryptography() { python3 -c 'import cryptography' || /usr/bin/python3 -c 'import cryptography'; }

# What steps need: the steps, a check, and the packages in Debian, Alpine and Fedora. A test skips itself without its program.
tests='race|large|clients'
needs=(
	'race;a_compiler;gcc libc6-dev;gcc musl-dev;gcc'
	"$tests;cryptography;python3-cryptography;py3-cryptography;python3-cryptography"
	"$tests;command -v node;nodejs;nodejs;nodejs"
	"$tests;command -v openssl;openssl;openssl;openssl"
	"$tests;command -v ssh-agent;openssh-client;openssh-client;openssh-clients"
	'scripting|browser;command -v npm;npm;npm;npm'
	'browser;a_chromium;chromium;chromium;chromium'
)

# Prints the packages that the chosen steps need and the machine lacks, from a column of needs.
missing() {
	local need fields
	for need in "${needs[@]}"; do
		IFS=';' read -ra fields <<<"$need"
		if runs "${fields[0]}" && ! ${fields[1]} &>/dev/null; then printf '%s ' "${fields[$1]}"; fi
	done
}

# Names what is missing before the first step, and as root installs it, without the packages that it only recommends.
install_missing() {
	local column=2 install='' packages
	if command -v apt-get >/dev/null; then
		install='apt-get update -q && apt-get install -qy --no-install-recommends'
	elif command -v apk >/dev/null; then
		column=3 install='apk add'
	elif command -v dnf >/dev/null; then
		column=4 install='dnf install -qy --setopt=install_weak_deps=False'
	fi
	packages=$(missing "$column")
	if [[ $packages && $install && $(id -u) == 0 ]]; then
		printf 'installing what the tests need: %s\n' "$install $packages"
		bash -c "$install $packages"
		packages=$(missing "$column")
	fi
	[[ -z $packages ]] || skip "the tests that need these packages, which you can install: $packages"
}

# Runs a command or function that gets less of the processors than tests in bubbles, which take longest and never wait.
# The linters have no time-outs, and get only what the tests leave.
yielding() (
	case $1 in modules | vet | lint | scripting) renice -n 19 "$BASHPID" ;; *) renice -n 4 "$BASHPID" ;; esac >/dev/null
	"$@"
)

# Prints the compiler's flags for the race detector. They exempt libraries that take much of its time and keep no memory
# of ours after a call. The detector still sees their locks and channels, and in those with goroutines also their atomic
# operations, which are calls without intrinsics. So it knows the same order of events. Unsafe pointers are checked in our code alone.
race_flags() {
	local package
	printf -- '-gcflags=%s -dwarf=false\n' all=-d=checkptr=0 "$(go list -m)/...=-d=checkptr=1"
	for package in crypto/internal/fips140/{bigmod,edwards25519,mlkem,nistec,sha3}/... crypto/ecdh github.com/mr-tron/base58/... \
		github.com/oasisprotocol/curve25519-voi/{curve,internal}/... github.com/klauspost/reedsolomon; do
		printf -- '-gcflags=%s=-race=false -dwarf=false\n' "$package"
	done
	for package in github.com/{quic-go/quic-go,marcopolo/simnet,multiformats,prometheus,dgraph-io/badger/v4/skl}/...; do
		printf -- '-gcflags=%s=-race=false -d=ssa/intrinsics/off -dwarf=false\n' "$package"
	done
}

# Tests are built without go test's own vet: the step of that name does all of it, and for
# the race detector and for fuzzing it would look at every dependency again.
#
# Tests in bubbles of virtual time run on one processor here: on two, Go 1.26 lets
# timers of a bubble run at the same time in one context of the race detector, which
# then ends by SIGSEGV or a CHECK of its own (golang/go#78156). A race is still found:
# it is looked for in the order of events, not in what happens to coincide.
race() {
	local flags=() in_bubbles others failed=0
	if a_compiler >/dev/null; then
		export CGO_ENABLED=1
		mapfile -t flags < <(echo -race && race_flags)
	else
		skip 'the race detector: it needs a C compiler'
		export CGO_ENABLED=0
	fi
	local test=(go test -vet=off "${flags[@]}" -shuffle=on -skip '^Test(Large|Soak)' -timeout "$hang")
	mapfile -t in_bubbles < <(comm -12 <(raced) <(packages_where '^\s*"testing/synctest"$') | longest_first)
	mapfile -t others < <(comm -13 <(printf '%s\n' "${in_bubbles[@]}" | sort) <(raced) | longest_first)
	# Both at once, for many of the others wait for processes and disks.
	"${test[@]}" -cpu 1 "${in_bubbles[@]}" >"$work/bubbles" 2>&1 &
	yielding "${test[@]}" "${others[@]}" || failed=1
	wait $! || failed=1
	cat "$work/bubbles"
	((failed == 0))
}

# The packages, as paths, whose tests have a line that matches; but for those with a step of their own.
packages_where() {
	sources web/browser internal/test/clientsuite | xargs -0 grep -lE "$1" -- | grep '_test\.go$' | xargs -r -n1 dirname | sort -u | sed 's|^|./|'
}

# The packages that start goroutines, in their code or their tests. The detector finds nothing in others, even if they have locks
# for their callers. The test with goroutines of testnet/scenario is a large one, and that of internal/test/spectest only records vectors.
concurrent() {
	sources web/browser internal/test/clientsuite | xargs -0 grep -lE '^\s*go |\.Go\(|^\s*"testing/synctest"$' -- | grep -vE '^(testnet/scenario|internal/test/spectest)/.*_test\.go$' |
		xargs -r -n1 dirname | sort -u | sed 's|^|./|'
}

# Those of them with a test that is neither large nor a soak test: the others need not be linked for the detector.
raced() {
	local package
	for package in $(concurrent); do
		if cat "$package"/*_test.go 2>/dev/null | grep -E '^func (Test|Example|Fuzz)' | grep -vE '^func Test(Large|Soak|Main\()' >/dev/null; then echo "$package"; fi
	done
}

# Puts the packages whose tests take longest first, so that none of them is the last to end, alone.
longest_first() {
	local all longest='\./(cmd/(lab|peer)|dissemination|ledger|node|ordering|p2p/membership|testnet/(events|packets))'
	all=$(cat)
	grep -xE "$longest" <<<"$all"
	grep -vxE "$longest" <<<"$all"
}

# The large tests run on one processor. Their goroutines wake each other all the time, and a second one would mostly look for work.
large() {
	local packages others failed=0 test=(go test -vet=off -shuffle=on -skip '^TestSoak' -timeout "$hang")
	mapfile -t packages < <(comm -12 <(concurrent) <(packages_where "^func TestLarge") | longest_first)
	mapfile -t others < <(comm -13 <(concurrent) <(packages_where '^func Test') | longest_first)
	# Side by side: each ends with a single long package, which leaves a processor idle.
	"${test[@]}" "${others[@]}" >"$work/others" 2>&1 &
	"${test[@]}" -cpu 1 -run '^TestLarge' "${packages[@]}" || failed=1
	wait $! || failed=1
	cat "$work/others"
	((failed == 0))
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
	chromium=$(a_chromium) && command -v npm >/dev/null || { skip 'the step browser: it needs Chromium and npm' && return $skipped; }
	(
		cd "$work" && npm pack --silent --prefer-offline "axe-core@$axe" >/dev/null &&
			echo "$axe_hash  axe-core-$axe.tgz" | sha512sum --check --quiet && tar -xzf "axe-core-$axe.tgz" package/axe.min.js
	) || return
	GRAPEVINE_BROWSER=$chromium GRAPEVINE_AXE=$work/package/axe.min.js go test -vet=off -count=1 -timeout "$hang" ./web/browser
}

# The clients' time-outs pass in real time, so the steps beside this one yield to it.
clients() { go test -vet=off -timeout "$hang" ./internal/test/clientsuite; }

# Programs that the tests of several packages start are built once. If that fails, the tests say why. These peers build the tables of the
# erasure code only on demand, which saves a fifth of those tests' time. The steps demo and package run the program as users get it.
programs() {
	go build -ldflags="-w -X $(go list -m)/cmd/internal/rstable.onDemand=yes" -o "$work/programs/" ./cmd/peer ./cmd/lab >/dev/null 2>&1 &&
		chmod a+x "$work/programs" && export CLITEST_PROGRAMS=$work/programs
}

demo() {
	for i in {1..300}; do echo "line $i of the demo in small"; done >"$work/lines"
	scripts/demo.sh -n 4 "$work/lines"
}

package() (
	local code=0
	scripts/package.sh --dir "$work/dist" --trial && cd "$work/dist" && sha256sum --check --quiet ./*.sha256 &&
		tar -xzf ./*.tar.gz && cd grapevine-*/ && ls docs/spec/README.md >/dev/null && scripts/testnet.sh up -n 1 || return
	bin/peer tx submit 'by the archive' --wait --dir .testnet --key .testnet/client.key || code=$?
	scripts/testnet.sh down && return "$code"
)

# Steps that run at the same time as another one, if both are to run, because many of their tests wait. The browser draws
# a live page for as long as its step takes, so beside race, which slows it most, it would take the most processor time.
declare -A beside=([large]=race [modules]=race [vet]=race [lint]=race [scripting]=race [fuzz]=clients [browser]=clients [demo]=clients [package]=clients) started=()

summary='' red=0
install_missing
if runs "$tests|browser"; then programs; fi
for step in "${steps[@]}"; do
	printf '\n== %s\n' "$step"
	begun=$SECONDS
	for other in "${!beside[@]}"; do
		if [[ ${beside[$other]} == "$step" && -z ${started[$other]-} ]] && runs "$other"; then
			yielding "$other" >"$work/$other.out" 2>&1 &
			started[$other]=$!
		fi
	done
	if [[ -n ${started[$step]-} ]]; then
		wait "${started[$step]}"
		code=$?
		cat "$work/$step.out"
	else
		"$step"
		code=$?
		started[$step]=$$
	fi
	case $code in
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
	cat "$work/skipped"
	[[ -z ${CI-} ]] || { echo 'CI is set, so nothing may be skipped' && red=1; }
fi
if ((red)); then
	printf 'RED after %d s\n' "$SECONDS"
	exit 1
fi
printf 'green after %d s\n' "$SECONDS"
