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
docker='docker dockerd docker-buildx docker-compose iptables'
declare -A programs=(
	[image]=$docker [compose]="$docker prometheus promtool" [chart]='helm'
	[cluster]="$docker helm kubectl kube-apiserver kube-controller-manager etcd openssl"
	[ansible]='ansible-playbook ssh debootstrap systemd-nspawn' [rename]='git'
)
(($#)) || set -- image compose chart cluster ansible rename
pattern=''
for part; do
	[[ -n ${tests[$part]-} ]] || fail "there is no part $part: want image, compose, chart, cluster, ansible or rename"
	pattern+="|^Test${tests[$part]}"
	for program in ip pkill unshare ${programs[$part]}; do
		command -v "$program" >/dev/null || fail "$part needs the program $program: install it"
	done
done
if [[ " $* " == *' compose '* ]]; then
	compose=$(docker-compose version --short)
	[[ $compose != 1.* ]] || fail "compose needs docker-compose 2 or later, and this is $compose: install a newer one"
	if [[ $compose != 2.* && $(docker-buildx version) == *' v0.0.0'* ]]; then
		fail "docker-compose $compose refuses a docker-buildx without a version: install Docker's own docker-buildx, or docker-compose 2.33"
	fi
fi
[[ $(id -u) == 0 ]] || fail 'only root can make the namespaces'

work=$(mktemp -d -p "${TMPDIR:-/var/tmp}" grapevine-deploy.XXXXXX)

# clean ends the first process of the namespaces. When unshare has seen its end, the kernel has ended all others.
clean() {
	local unshare
	trap '' INT TERM
	unshare=$(jobs -rp)
	if [[ -n $unshare ]]; then
		pkill -KILL --parent "$unshare" || kill -KILL "$unshare" || true
		wait "$unshare" || true
	fi 2>/dev/null

	find /sys/fs/cgroup -ignore_readdir_race -depth -type d -path "*/${work##*/}*" -delete
	rm -rf --one-file-system -- "$work"
}
trap clean EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

# base NAME SETTING… begins an image that docker.sh imports, and sets root to its file system. The tests reach no registry, so this
# machine's programs stand in for the images that the Dockerfile and compose.yaml name.
base() {
	local dir=$work/bases/${1//[\/:]/-}
	root=$dir/root
	mkdir -p "$root/usr/bin" && mkdir -m 1777 "$root/tmp" && ln -s usr/bin "$root/bin"
	echo "$1" >"$dir/name"
	printf '%s\n' "${@:2}" >"$dir/settings"
}

# add_programs copies programs into the base, with their libraries.
add_programs() {
	local name path
	for name; do
		path=$(type -P "$name")
		cp "$path" "$root/usr/bin/$name"
		{ ldd "$path" 2>/dev/null || true; } | awk '{ for (i = 1; i <= NF; i++) if ($i ~ "^/") print $i }' | xargs -r cp --parents -t "$root"
	done
}

golang_base() {
	local cache downloads
	cache=$(go env GOCACHE) downloads=$(go env GOMODCACHE)/cache/download
	say 'making the image golang'
	base "$(sed -n 's/^ARG GO_IMAGE=//p' Dockerfile)" 'ENV PATH=/usr/local/go/bin:/usr/bin GOPATH=/go GOCACHE=/cache GOPROXY=file:///proxy'
	add_programs sh bash env cat dirname git install sort
	mkdir "$root"/{usr/local,proxy,cache}
	cp -rL "$(go env GOROOT)" "$root/usr/local/go"

	# A directory stands in for the module proxy.
	go mod download -json | sed -En 's/^\t"Zip": "(.*)",$/\1/p' >"$work/modules"
	find "$downloads" -name '*.mod' -o -name '*.info' >>"$work/modules"
	sed "s|^$downloads/||" "$work/modules" | (cd "$downloads" && xargs cp --parents -t "$root/proxy")

	# The entries of the build cache for the peer's packages save minutes. Go uses one only if its sources and flags are the same.
	CGO_ENABLED=0 go list -trimpath -export -deps -f '{{.Export}}' ./cmd/peer | sed -n "s|^$cache/||p" >"$work/compiled"
	sed 's|.*/||; s/-d$//' "$work/compiled" >"$work/outputs"
	(cd "$cache" && grep -rlF --include='*-a' -f "$work/outputs" . | cat - "$work/compiled" | xargs cp --parents -t "$root/cache")
}

prometheus_base() {
	say 'making the image of Prometheus'
	base "$(sed -n 's|^ *image: \(prom/.*\)|\1|p' deploy/compose/compose.yaml)" 'USER 65534:65534' 'ENTRYPOINT ["/bin/prometheus"]' \
		'CMD ["--config.file=/etc/prometheus/prometheus.yml", "--storage.tsdb.path=/prometheus"]'
	add_programs prometheus
	install -d -o 65534 -g 65534 "$root/prometheus"
}

# checkout copies the files as they are now. The manual's commands run in the copy, since they write secrets.
checkout() {
	git clone --quiet --no-checkout . "$work/checkout"
	git -C "$work/checkout" reset --quiet
	git ls-files -z --cached --others --exclude-standard | tar -c --null --ignore-failed-read -T - | tar -C "$work/checkout" -x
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

# bom_tool fetches the tool that scripts/package.sh runs when a playbook builds the package, which is without a network.
bom_tool() {
	say 'fetching the tool for bills of materials'
	CGO_ENABLED=0 packaging/bom.sh version >/dev/null
}

engine=()
case " $* " in *' image '* | *' compose '* | *' cluster '*)
	golang_base
	checkout
	engine=(./docker.sh)
	;;
esac
case " $* " in *' compose '*) prometheus_base ;; esac
case " $* " in *' chart '*) schemas ;; esac
case " $* " in *' ansible '*)
	debian
	bom_tool
	;;
esac
go mod download
go test -c -trimpath -o "$work/tests" ./deploy

# The namespaces have no network but the tests' own. So modules come from the cache, and all processes end with the tests.
cd deploy
mkdir -p /run/netns "$work/tmp"
PATH=$work/bin:$PATH DEPLOY_TEST_DIR=$work TMPDIR=$work/tmp GOPROXY=file://$(go env GOMODCACHE)/cache/download GONOSUMDB='*' \
	unshare --net --mount --pid --mount-proc --fork --kill-child \
	bash -euc 'ip link set lo up && mount -t tmpfs tmpfs /run/netns && "$@"; exit' - \
	"${engine[@]}" "$work/tests" -test.v -test.timeout 1h -test.run "${pattern#|}" &

# Unlike a command in the foreground, wait lets a signal end this script at once.
wait "$!"
