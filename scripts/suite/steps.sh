#!/usr/bin/env bash
# Runs one step of scripts/test.sh that is a script. That script sets SUITE_WORK, a directory that the steps share.
set -uo pipefail
work=${SUITE_WORK:?run scripts/test.sh instead}

# The exit code of a step that has not run.
skipped=77

# Records that a part of the tests does not run, and why.
skip() { printf 'skipped %s\n' "$1" >>"$work/skipped"; }

# Lists the Go files that people wrote, committed or not.
sources() {
	git ls-files --cached --others --exclude-standard -z -- '*.go' ':!*.pb.go' ':!*.connect.go' |
		while IFS= read -r -d '' file; do
			[[ ! -e $file ]] || printf '%s\0' "$file" # Git also lists deleted files
		done
}

# Lists the packages whose tests have a line that matches.
packages_where() {
	sources | xargs -0 grep -lE "$1" -- |
		grep '_test\.go$' | xargs -r -n1 dirname | sed 's|^|./|' | sort -u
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

# Peers need Unix, but the client has to compile for Windows too.
vet() { go vet ./... && CGO_ENABLED=0 GOOS=windows GOARCH=amd64 go build ./client; }

# staticcheck, and that whoever tells messages or effects apart (interfaces marked
# sumtype:decl) knows all of them.
lint() { go run honnef.co/go/tools/cmd/staticcheck ./... && go run github.com/alecthomas/go-check-sumtype/cmd/go-check-sumtype ./...; }

scripting() {
	scripts/lint/run.sh
	local code=$?
	((code != skipped)) || skip 'a part of the step scripting: it needs npm, micromamba and ShellCheck'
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

# Only the target's package is instrumented for coverage. go test -fuzz would also rebuild all its imports, and
# the fuzzer would then explore those. Our other decoders have their own targets.
#
# The limit is a number of iterations. With a time limit, go test sometimes fails with "context deadline
# exceeded" although it has found nothing.
fuzz() {
	local package target failed=0 count=0
	while read -r package; do
		go test -vet=off -c -gcflags=-d=libfuzzer -ldflags='-s -w' -o "$work/fuzz" "$package" || { failed=1 && continue; }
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
	GRAPEVINE_BROWSER=$chromium GRAPEVINE_AXE=$work/package/axe.min.js go test -v -vet=off -count=1 -timeout 1h ./web/browser
}

# The tests of the chart that need only Helm, and that of the alerts. The schemas of Kubernetes are left to scripts/soak.sh --deploy.
chart() {
	if [[ $(uname) != Linux ]] || ! command -v micromamba >/dev/null; then
		skip 'the step chart: it needs Linux and micromamba'
		return $skipped
	fi

	TMPDIR=$work micromamba create -qy -c conda-forge -p "$work/helm" kubernetes-helm=4.2.0 || return
	PATH=$work/helm/bin:$PATH DEPLOY_TEST_DIR=$work go test -v -vet=off -count=1 -run '^TestChart|^TestComposeAlertsFireInTime$' -skip '^TestChartIsValid$' ./deploy
}

package() (
	local code=0
	ssh-keygen -q -t ed25519 -N '' -f "$work/publisher" && echo "publisher $(cat "$work/publisher.pub")" >"$work/allowed_signers" || return
	scripts/package.sh --dir "$work/dist" --sign "$work/publisher" --trial && cd "$work/dist" || return
	ssh-keygen -Y verify -f "$work/allowed_signers" -I publisher -n grapevine-release -s grapevine-*.sha256.sig <grapevine-*.sha256 || return
	sha256sum --check --quiet ./*.sha256 &&
		tar -xzf ./*.tar.gz && cd grapevine-*/ || return
	ls docs/spec/README.md clients/js/{package.json,grapevine.js,commit.js,payload.js,peers.js,sharing.js,window.js,types.d.ts} examples/{auditlog/auditlog,sqlite/mirror}.py \
		clients/python/{pyproject.toml,grapevine/{__init__.py,_peers.py,_sharing.py,_window.py,py.typed}} >/dev/null || return
	scripts/testnet.sh up -n 1 || return
	bin/peer tx submit 'by the archive' --wait --dir .testnet --key .testnet/client.key || code=$?
	scripts/testnet.sh down && return "$code"
)

"$1"
