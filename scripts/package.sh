#!/usr/bin/env bash
# What others install: archives for Linux and macOS, Debian packages, bills of materials, and their checksums.
# The same commit gives the same bytes, wherever and whenever it is built with the same Go.
set -euo pipefail
here=$PWD
cd "$(dirname "$0")/.."

targets=(linux-amd64 linux-arm64 macos-amd64 macos-arm64)

usage() {
	cat <<'HELP'
Usage: scripts/package.sh [--dir DIR] [--sign KEY] [TARGET…]
       scripts/package.sh [--dir DIR] [--sign KEY] --trial
       scripts/package.sh --version | --licences
       scripts/package.sh --test [EARLIER.deb]

  --dir DIR   where the files go (default dist)
  --sign KEY  sign the checksums with ssh-keygen: KEY is the file of an SSH private key, or of
              the public key of one in ssh-agent
  TARGET      linux-amd64, linux-arm64, macos-amd64 or macos-arm64 (default: all); those
              of Linux give a Debian package too
  --trial     only this machine's archive, of the files as they are and with the Go settings
              of the environment: quick with a warm build cache, and not for a release
  --version   print the version that they would have
  --licences  print the licences of all that the programs contain
  --test      install the package of this machine in a fresh Debian, run a testnet and
              the services, also with SoftHSM, upgrade, remove and purge; it takes root,
              debootstrap, micromamba and some minutes. EARLIER.deb is what it upgrades
              from (default: one that is built of the commit before)

It packages the last commit, and refuses uncommitted changes. It needs go, git, GNU's tar
and coreutils and, for Debian packages, dpkg-deb.

Examples:
  scripts/package.sh
  scripts/package.sh --dir /tmp/grapevine linux-amd64
HELP
}

die() { # wrong usage
	printf 'scripts/package.sh: %s\n' "$1" >&2
	usage >&2
	exit 2
}

fail() {
	printf 'scripts/package.sh: %s\n' "$1" >&2
	exit 1
}

# version is the program's: as it is where a tag says so, such as v0.2.0, then with how many commits came since. Before
# that tag it has time and commit. Debian's tools sort "~" before the end of a text.
version() {
	local program tagged
	program=$(sed -n 's/^const Version = "\(.*\)"$/\1/p' cmd/internal/cli/version.go)
	tagged=$(git describe --tags --match 'v[0-9]*' --abbrev=9 2>/dev/null) || true
	if [[ $tagged == "v$program" || $tagged == "v$program"-* ]]; then
		sed -E 's/^v//; s/-([0-9]+)-g([0-9a-f]+)$/+\1.\2/; s/-/~/g' <<<"$tagged"
	elif [[ -n $tagged && ! $tagged =~ -g[0-9a-f]+$ ]]; then
		fail "the tag is $tagged, and the program says $program: set Version in cmd/internal/cli/version.go, and tag that commit"
	else
		printf '%s~%s.%.9s\n' "$program" "$(TZ=UTC git log -1 --format=%cd --date=format-local:%Y%m%d.%H%M%S)" "$(git rev-parse HEAD)"
	fi
}

# licences writes those of all that is linked into the programs.
licences() {
	local module at file
	printf 'The programs contain the Go library, and these modules, with their licences.\n\n== Go\n\n'
	cat "$(go env GOROOT)/LICENSE"
	while read -r module at; do
		printf '\n\n== %s\n' "$module"
		for file in "$at"/{LICEN[CS]E,COPYING,NOTICE}*; do
			if [[ -f $file ]]; then printf '\n' && cat "$file"; fi
		done
	done < <(for os in linux darwin; do GOOS=$os go list -deps -f '{{with .Module}}{{if not .Main}}{{.Path}}@{{.Version}} {{.Dir}}{{end}}{{end}}' ./cmd/peer ./cmd/lab; done | sort -u)
}

dir=dist chosen=() trial=false key=''
while (($#)); do
	case $1 in
	--dir)
		[[ -n ${2-} ]] || die "--dir wants a value"
		dir=$2
		[[ $dir == /* ]] || dir=$here/$dir
		shift
		;;
	--sign)
		[[ -f ${2:+$(cd "$here" && realpath -m -- "$2")} ]] || die "--sign wants the file of a key${2:+, and there is no $2}"
		key=$(cd "$here" && realpath -- "$2")
		shift
		;;
	--trial) trial=true ;;
	--version) (($# == 1)) || die "--version wants nothing after it, not $2" && version && exit ;;
	--licences) (($# == 1)) || die "--licences wants nothing after it, not $2" && licences && exit ;;
	--test) (($# < 3)) || die "--test wants one package at most, not $3" && exec packaging/test.sh "${@:2}" ;;
	-h | --help) usage && exit 0 ;;
	-*) die "unknown flag $1" ;;
	*)
		[[ " ${targets[*]} " == *" $1 "* ]] || die "there is no target $1: want ${targets[*]}"
		chosen+=("$1")
		;;
	esac
	shift
done
if $trial && ((${#chosen[@]})); then die "--trial wants no target, not ${chosen[0]}"; fi
((${#chosen[@]})) || chosen=("${targets[@]}")

# need says what to do when a program is missing.
need() { command -v "$1" >/dev/null || fail "$1 is missing: $2"; }
need go 'install Go, of the version in go.mod or later'
need git 'install it; the version is that of the commit'
for program in tar date; do # which have flags of their own
	[[ $("$program" --version 2>/dev/null) == *GNU* ]] || fail "$program is not GNU's: install GNU tar and coreutils, and have them first in PATH by these names"
done
$trial || [[ " ${chosen[*]}" != *' linux'* ]] || need dpkg-deb 'install dpkg, or name the targets of macOS alone'
[[ -z $key ]] || need ssh-keygen "install OpenSSH's client, or leave --sign out"
git rev-parse --git-dir >/dev/null 2>&1 || fail "$PWD is no checkout: packages are made of a commit"
changes=$(git status --porcelain)
$trial || [[ -z $changes ]] || fail "this checkout has changes, and packages are made of a commit: commit them, or git stash -u
$changes"

umask 022
SOURCE_DATE_EPOCH=$(git log -1 --format=%ct)
version=$(version)
export SOURCE_DATE_EPOCH LC_ALL=C TZ=UTC
if $trial; then
	chosen=("$(go env GOOS | sed s/darwin/macos/)-$(go env GOARCH)") version+=.trial compression=1
	trims_paths=false # so that it shares the build cache with plain go commands
else # nothing of this machine's settings may be in what is built
	export CGO_ENABLED=0 GOFLAGS='' GOEXPERIMENT='' GOAMD64=v1 GOARM64=v8.0 GOWORK=off
	compression=9
	trims_paths=true
fi
work=$(mktemp -d)
trap 'rm -rf -- "$work"' EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

build() { # into a directory, for the GOOS and GOARCH that are set
	go build -trimpath=$trims_paths -buildvcs=true -ldflags='-s -w' -o "$1/" ./cmd/peer ./cmd/lab
}

# documents puts the README and docs/ into a directory, with what they link to.
documents() {
	local page link path
	mkdir -p "$1"
	for page in README.md LICENSE $(git ls-files docs); do
		install -D -m 644 "$page" "$1/$page"
		[[ $page == *.md ]] || continue
		while read -r link; do
			path=$(realpath -m --relative-to=. "$(dirname "$page")/${link%%#*}")
			git ls-files -- "$path" | if [[ -d $path ]]; then grep -v '\.go$'; else cat; fi | while read -r path; do
				install -D -m 644 "$path" "$1/$path"
			done || true
		done < <(grep -oE '\]\([^)#: ]+' "$page" | cut -c 3-)
	done
}

# clients puts the client libraries and their examples into a directory, without their tests.
clients() {
	local path
	for path in $(git ls-files clients examples/auditlog examples/sqlite | grep -vE '/(test_.*|.*\.test\.js|conformance\.js)$'); do
		install -D -m 644 "$path" "$1/$path"
	done
}

# completions puts those of shells into a directory, by their names in Debian.
completions() {
	local program
	mkdir -p "$1"
	for program in peer lab; do
		"$work/here/$program" completion bash >"$1/$program.bash"
		"$work/here/$program" completion zsh >"$1/_$program"
		"$work/here/$program" completion fish >"$1/$program.fish"
	done
}

# manual makes a page for man(1) of a program's help.
manual() {
	local help
	help=$("$work/here/$1" --help)
	printf '.TH %s 1 %s "Grapevine %s"\n' "$(tr '[:lower:]' '[:upper:]' <<<"$1")" "$(date -d "@$SOURCE_DATE_EPOCH" +%F)" "${version%%[~+]*}"
	printf '.SH NAME\n%s \\- %s\n.SH DESCRIPTION\n.nf\n' "$1" "$(head -n 1 <<<"$help")"
	sed 's/\\/\\e/g; s/-/\\-/g; s/^[.'\'']/\\\&&/' <<<"$help"
	printf '.fi\n.SH SEE ALSO\n/usr/share/doc/grapevine/README.md\n'
}

# dated gives all files the commit's time, and modes that no umask has changed.
dated() {
	chmod -R u=rwX,go=rX "$1"
	find "$1" -exec touch -h -d "@$SOURCE_DATE_EPOCH" {} +
}

archive() { # of a target
	local name=grapevine-$version-$1
	mkdir -p "$work/$name"
	cp -r "$work/documents/." "$work/$name"
	cp -r "$work/$1" "$work/$name/bin"
	cp -r "$work/completions" "$work/$name/completions"
	install -D -t "$work/$name/scripts" scripts/demo.sh scripts/testnet.sh
	dated "$work/$name"
	tar -C "$work" --sort=name --format=ustar --owner=0 --group=0 --numeric-owner -cf - "$name" | gzip -n "-$compression" >"$work/made/$name.tar.gz"
	made+=("$name.tar.gz")
}

debian() { # for an architecture
	local root=$work/debian-$1 doc program script size
	doc=$root/usr/share/doc/grapevine
	mkdir -p "$root/DEBIAN" "$root/usr/share/doc"
	cp -r "$work/documents" "$doc"
	rm "$doc/LICENSE" # in copyright, as Debian has it
	install -m 644 packaging/debian/copyright "$doc/copyright"
	printf 'grapevine (%s) unstable; urgency=medium\n\n  * Built of %s: see docs/releases.md.\n\n -- %s  %s\n' \
		"$version" "$(git rev-parse HEAD)" "$maintainer" "$(date -R -d "@$SOURCE_DATE_EPOCH")" | gzip -n -9 >"$doc/changelog.gz"
	install -D -t "$root/usr/bin" "$work/linux-$1/peer" "$work/linux-$1/lab"
	for program in peer lab; do
		install -D -m 644 "$work/completions/$program.bash" "$root/usr/share/bash-completion/completions/$program"
		install -D -m 644 -t "$root/usr/share/zsh/vendor-completions" "$work/completions/_$program"
		install -D -m 644 -t "$root/usr/share/fish/vendor_completions.d" "$work/completions/$program.fish"
		mkdir -p "$root/usr/share/man/man1"
		manual "$program" | gzip -n -9 >"$root/usr/share/man/man1/$program.1.gz"
	done
	install -D -m 644 -t "$root/usr/lib/systemd/system" packaging/grapevine{,-agent}.service
	install -D packaging/run-add-key.sh "$root/usr/libexec/grapevine/run-add-key"
	install -D -m 644 packaging/debian/grapevine.sysusers "$root/usr/lib/sysusers.d/grapevine.conf"
	install -D -m 644 packaging/debian/lintian-overrides "$root/usr/share/lintian/overrides/grapevine"
	(cd "$root" && find usr -type f -print0 | sort -z | xargs -0 md5sum) >"$root/DEBIAN/md5sums"
	# In KiB, as dpkg-gencontrol counts: no file system's blocks.
	size=$(find "$root/usr" -printf '%y %s\n' | awk '{ sum += $1 == "f" ? int(($2 + 1023) / 1024) : 1 } END { print sum }')
	sed "s/@VERSION@/$version/; s/@ARCH@/$1/; s/@MAINTAINER@/$maintainer/; s/@SIZE@/$size/" \
		packaging/debian/control >"$root/DEBIAN/control"
	dated "$root"
	for script in postinst prerm postrm; do
		install -p "packaging/debian/$script" "$root/DEBIAN/$script"
		touch -d "@$SOURCE_DATE_EPOCH" "$root/DEBIAN/$script"
	done
	touch -d "@$SOURCE_DATE_EPOCH" "$root/DEBIAN"
	# One thread: with several the bytes would depend on how many there are. Level 6 takes six times as long, for a tenth less.
	dpkg-deb --root-owner-group -Zxz -z1 --threads-max=1 --build "$root" "$work/made/grapevine_${version}_$1.deb" >/dev/null
	made+=("grapevine_${version}_$1.deb")
}

# bills writes a CycloneDX bill of materials for each program of a target, from the list of modules in the program itself.
# Long package URLs would name the system and the architecture of this machine.
bills() {
	local program name
	for program in peer lab; do
		name=grapevine-$version-$1-$program.cdx.json
		packaging/bom.sh bin -json -std -noserial -notimestamp -short-purls -version "$version" -output "$work/made/$name" "$work/$1/$program"
		made+=("$name")
	done
}

mkdir "$work/made" # not in the checkout, which new files would change
maintainer=$(git log -1 --format='%an <%ae>')
made=()
printf 'grapevine %s\n' "$version"
build "$work/here" # whose help and completions are those of all
documents "$work/documents"
clients "$work/documents"
licences >"$work/documents/LICENSES-of-modules.txt"
completions "$work/completions"
for target in "${chosen[@]}"; do
	os=${target%-*} arch=${target#*-}
	if [[ ${os/macos/darwin}-$arch == "$(go env GOOS)-$(go env GOARCH)" ]]; then
		cp -r "$work/here" "$work/$target"
	else
		GOOS=${os/macos/darwin} GOARCH=$arch build "$work/$target"
	fi
	archive "$target"
	if [[ $os == linux ]] && ! $trial; then debian "$arch"; fi
	$trial || bills "$target"
done
(cd "$work/made" && sha256sum "${made[@]}" >"grapevine-$version.sha256")
[[ -z $key ]] || ssh-keygen -q -Y sign -f "$key" -n grapevine-release "$work/made/grapevine-$version.sha256"
mkdir -p "$dir"
mv "$work"/made/* "$dir"
cd "$dir"
ls -sh1 "${made[@]}" "grapevine-$version.sha256"
printf 'in %s; check them with sha256sum -c\n' "$PWD"
