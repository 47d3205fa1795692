#!/usr/bin/env bash
# scripts/soak.sh --deploy: prepares what the tests of this folder need, and runs them in namespaces of their own.
set -euo pipefail
cd "$(dirname "$0")/.."

kubernetes=(v1.35.12 v1.36.8 v1.37.3) # the three newest releases
prometheus_operator=v0.94.2
kubeconform=v0.7.0

fail() {
	printf 'scripts/soak.sh --deploy: %s\n' "$1" >&2
	exit 1
}
say() { printf '== %s\n' "$*"; }

declare -A tests=([image]=Image [compose]=Compose [chart]=Chart [cluster]=Cluster [ansible]=Ansible [rename]=Renamed)
declare -A programs=(
	[image]='buildah' [compose]='buildah docker-compose prometheus promtool' [chart]='helm'
	[cluster]='buildah helm kubectl kube-apiserver kube-controller-manager etcd openssl'
	[ansible]='ansible-playbook ssh debootstrap systemd-nspawn' [rename]='git'
)
(($#)) || set -- image compose chart cluster ansible rename
pattern=''
for part; do
	[[ -n ${tests[$part]-} ]] || fail "there is no part $part: want image, compose, chart, cluster, ansible or rename"
	pattern+="|^Test${tests[$part]}"
	for program in ip unshare ${programs[$part]}; do
		command -v "$program" >/dev/null || fail "$part needs the program $program: install it"
	done
done
if [[ " $* " == *' compose '* && $(docker-compose version --short) == 1.* ]]; then
	fail "compose needs docker-compose 2 or later, and this is $(docker-compose version --short): install a newer one"
fi
[[ $(id -u) == 0 ]] || fail 'only root can make the namespaces'

work=$(mktemp -d -p "${TMPDIR:-/var/tmp}" grapevine-deploy.XXXXXX)
trap 'rm -rf --one-file-system -- "$work"' EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

# image builds the Dockerfile. This machine's Go stands in for the image golang, so that no registry is needed.
image() {
	local build=(buildah --root "$work/storage" --runroot "$work/run" --storage-driver vfs) name path mounts=()
	say 'building the image'
	name=$("${build[@]}" from scratch)
	path=$("${build[@]}" mount "$name")
	ln -s usr/bin usr/lib usr/lib64 "$path" && mkdir -m 1777 "$path/tmp"
	"${build[@]}" config --env PATH="$(go env GOROOT)/bin:/usr/bin" --env GOPROXY=off --env GOCACHE=/cache --env GOMODCACHE=/modules "$name"
	"${build[@]}" commit --quiet "$name" go >/dev/null
	go mod download
	for path in /usr:/usr:ro /etc/alternatives:/etc/alternatives:ro "$(go env GOROOT):$(go env GOROOT):ro" "$(go env GOCACHE):/cache" "$(go env GOMODCACHE):/modules"; do
		mounts+=(--volume "$path")
	done
	"${build[@]}" build --quiet --format docker --isolation chroot --pull-never --build-arg TARGETARCH="$(go env GOARCH)" --build-arg GO_IMAGE=localhost/go "${mounts[@]}" --tag grapevine . >/dev/null
	"${build[@]}" inspect --type image grapevine >"$work/image.json"
	cp -a "$("${build[@]}" mount "$("${build[@]}" from --pull-never grapevine)")" "$work/root"
	find "$work/root" -mindepth 1 -printf '%M %U:%G %9s /%P\n' >"$work/files"
}

# module prints the directory of a module's release.
module() { (cd "$work" && go mod download "$1" && go list -m -f "{{.Dir}}" "$1"); }

schemas() {
	local release
	say 'fetching the schemas'
	for release in "${kubernetes[@]}"; do
		cp "$(module "k8s.io/kubernetes@$release")/api/openapi-spec/swagger.json" "$work/kubernetes-$release.json"
	done
	cp "$(module "github.com/prometheus-operator/prometheus-operator@$prometheus_operator")"/jsonnet/prometheus-operator/{servicemonitors,prometheusrules}-crd.json "$work"
	GOBIN=$work/bin go install "github.com/yannh/kubeconform/cmd/kubeconform@$kubeconform"
}

# debian makes a machine as a provider would: with SSH, Python, and a user with sudo. What debootstrap fetches is kept.
debian() {
	local kept
	kept=dist/debian-bookworm-ssh-$(dpkg --print-architecture).tar
	say 'making a Debian'
	if [[ ! -f $kept ]]; then
		debootstrap --variant=minbase --include=systemd,systemd-sysv,dbus,openssh-server,sudo,python3,python3-apt,xz-utils bookworm "$work/fetched" >"$work/debootstrap.log" ||
			fail "$(tail "$work/debootstrap.log")"
		mkdir -p dist && tar -C "$work/fetched" --numeric-owner --exclude='*.deb' -cf "$kept.new" . && mv "$kept.new" "$kept"
	fi
	mkdir "$work/debian" && tar -C "$work/debian" --numeric-owner -xf "$kept"
	chroot "$work/debian" useradd --create-home debian
	echo 'debian ALL=(ALL) NOPASSWD: ALL' >"$work/debian/etc/sudoers.d/debian"
	: >"$work/debian/etc/machine-id"
}

case " $* " in *' image '* | *' compose '* | *' cluster '*) image ;; esac
case " $* " in *' chart '*) schemas ;; esac
case " $* " in *' ansible '*) debian ;; esac
go mod download
go test -c -trimpath -o "$work/tests" ./deploy

# The namespaces have no network but the tests' own. So modules come from the cache, and all processes end with the tests.
cd deploy
mkdir -p /run/netns "$work/tmp"
PATH=$work/bin:$PATH DEPLOY_TEST_DIR=$work TMPDIR=$work/tmp GOPROXY=file://$(go env GOMODCACHE)/cache/download GONOSUMDB='*' \
	unshare --net --mount --pid --mount-proc --fork --kill-child \
	bash -euc 'ip link set lo up && mount -t tmpfs tmpfs /run/netns && "$@"; exit' - "$work/tests" -test.v -test.timeout 1h -test.run "${pattern#|}"
