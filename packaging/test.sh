#!/usr/bin/env bash
# scripts/package.sh --test: is the Debian package what somebody can install? In a fresh
# Debian without network, and then under a systemd that is booted in a container.
set -euo pipefail
cd "$(dirname "$0")/.."

fail() {
	printf 'scripts/package.sh --test: %s\n' "$1" >&2
	exit 1
}
say() { printf '\n== %s\n' "$*"; }

[[ $(id -u) == 0 ]] || fail 'only root can make a Debian to install in'
for program in debootstrap unshare ip npm; do
	command -v "$program" >/dev/null || fail "$program is missing: apt-get install debootstrap util-linux iproute2 npm"
done
command -v micromamba >/dev/null || fail "micromamba is missing: it fetches an OpenSSH that takes Ed25519 keys from an HSM"
[[ -z ${1-} || -f $1 ]] || fail "there is no package $1"

arch=$(dpkg --print-architecture)
mkdir -p dist
work=$(mktemp -d -p "${TMPDIR:-/var/tmp}" grapevine-test.XXXXXX) # not in dist/, or go build ./... would look into it
container=''
finish() {
	local code=$?
	trap '' INT TERM
	if [[ -n $container ]]; then
		kill "$container" 2>/dev/null || true # systemd-nspawn has its systemd halt
		wait "$container" 2>/dev/null || true
	fi
	rm -rf --one-file-system -- "$work"
	exit "$code"
}
trap finish EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

# packaged makes the package of a checkout, and prints where it is.
packaged() { (cd "$1" && scripts/package.sh --dir "$2" "linux-$arch" >&2 && echo "$2"/*.deb); }

say 'building the package'
new=$(packaged . "$work/new")

say 'validating its bills of materials'
npm install --silent --no-audit --no-fund --ignore-scripts --prefix "$work/validator" \
	@cyclonedx/cyclonedx-library@10.5.1 ajv@8.21.0 ajv-formats@3.0.1 ajv-formats-draft2019@1.6.1 packageurl-js@2.0.1 spdx-expression-parse@4.0.0
NODE_PATH=$work/validator/node_modules node packaging/validate.cjs "$work"/new/*.cdx.json

if [[ -n ${1-} ]]; then
	earlier=$(realpath "$1")
else
	say 'building that of an earlier commit'
	git clone -q . "$work/source"
	# The commit before may be of the same second, which is all that versions without a tag tell apart.
	git -C "$work/source" checkout -q "$(git rev-list -1 --before=$(($(git log -1 --format=%ct) - 1)) HEAD)"
	earlier=$(packaged "$work/source" "$work/earlier")
fi
dpkg --compare-versions "$(dpkg-deb -f "$earlier" Version)" lt "$(dpkg-deb -f "$new" Version)" ||
	fail "$(basename "$new") is no upgrade of $(basename "$earlier")"

# fresh makes a new Debian with both packages in it. What debootstrap fetches is kept.
fresh() {
	local kept=dist/debian-bookworm-hsm-$arch.tar
	if [[ ! -f $kept ]]; then
		debootstrap --variant=minbase --include=systemd,systemd-sysv,dbus,openssh-client,softhsm2,opensc bookworm "$work/fetched" >"$work/debootstrap.log" || fail "$(tail "$work/debootstrap.log")"
		tar -C "$work/fetched" --numeric-owner -cf "$kept.new" . && mv "$kept.new" "$kept"
	fi
	mkdir "$work/$1"
	tar -C "$work/$1" --numeric-owner -xf "$kept"
	cp "$earlier" "$work/$1/earlier.deb"
	cp "$new" "$work/$1/new.deb"
	cp packaging/in-debian.sh "$work/$1/in-debian.sh"
}

say 'installing it in a fresh Debian'
fresh chroot
unshare --mount --net --pid --fork --kill-child bash -euc '
	ip link set lo up
	mount -t proc proc "$0/proc"
	exec chroot "$0" /in-debian.sh without_systemd' "$work/chroot"

say 'running its service'
if ! command -v systemd-nspawn >/dev/null; then
	echo 'NOT TESTED: systemd-nspawn is missing: apt-get install systemd-container'
	exit
fi
fresh booted
micromamba create -q -y -p "$work/booted/opt/openssh" --relocate-prefix /opt/openssh --always-copy -c conda-forge 'openssh>=10.1'
flags=(--quiet --register=no --private-network --console=pipe)
[[ -d /run/systemd/system ]] || flags+=(--keep-unit)
systemd-nspawn "${flags[@]}" --directory="$work/booted" --boot </dev/null >"$work/console" 2>&1 &
container=$!
inside() { # runs a command in the container
	nsenter --target "$(pgrep -P "$container" | head -n 1)" --mount --uts --ipc --net --pid --root --wd \
		env -i PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin LANG=C.UTF-8 HOME=/root "$@"
}
for ((i = 0; ; i++)); do
	kill -0 "$container" 2>/dev/null || fail "systemd does not boot in a container here: $(cat "$work/console")"
	case $(inside systemctl is-system-running 2>/dev/null) in running | degraded) break ;; esac
	((i < 240)) || fail "systemd is not up in a container after two minutes: $(cat "$work/console")"
	sleep 0.5
done
inside /in-debian.sh with_systemd
say 'keeping its key in an agent'
inside /in-debian.sh with_agent
say 'all is well'
