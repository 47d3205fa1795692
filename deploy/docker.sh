#!/usr/bin/env bash
# deploy/docker.sh COMMAND…: starts a Docker engine, imports the images that test.sh has prepared, and runs a command.
# The engine's processes, mounts and firewall rules end with the namespaces of test.sh, which also removes its files and cgroups.
set -euo pipefail
work=${DEPLOY_TEST_DIR:?only test.sh runs this script}

# The caller's settings would lead to another engine, or change the Compose project.
unset "${!DOCKER_@}" "${!BUILDX_@}" "${!COMPOSE_@}"
export DOCKER_HOST=unix://$work/docker.sock DOCKER_CONFIG=$work/client DOCKER_BUILDKIT=1
mkdir -p "$DOCKER_CONFIG/cli-plugins"
ln -s "$(command -v docker-compose)" "$(command -v docker-buildx)" "$DOCKER_CONFIG/cli-plugins"

# An engine that has to turn forwarding on also blocks all bridges but its own.
echo 1 >/proc/sys/net/ipv4/ip_forward

# Whatever its flags say, the engine writes to /etc, /opt and /run. It gets a layer over the first two, and its own /run.
engine() {
	local dir
	for dir in /etc /opt; do
		mkdir -p "$work/upper$dir" "$work/scratch$dir"
		mount -t overlay -o "lowerdir=$dir,upperdir=$work/upper$dir,workdir=$work/scratch$dir" overlay "$dir"
	done
	mount -t tmpfs tmpfs /run

	echo '{}' >"$work/daemon.json"
	exec dockerd --config-file "$work/daemon.json" --host "$DOCKER_HOST" --data-root "$work/engine" \
		--exec-opt native.cgroupdriver=cgroupfs --cgroup-parent "${work##*/}"
}
work=$work unshare --mount bash -euc "$(declare -f engine); engine" >"$work/engine.log" 2>&1 &
engine=$!

until docker version >/dev/null 2>&1; do
	if ! kill -0 "$engine" 2>/dev/null; then
		printf "Docker's engine does not start:\n%s\n" "$(tail "$work/engine.log")" >&2
		exit 1
	fi
	sleep 0.2
done
printf '== Docker %s\n' "$(docker version --format '{{.Server.Version}}')"

# A base is a directory with a root file system, the image's name, and its settings as lines of a Dockerfile.
for base in "$work"/bases/*; do
	mapfile -t settings <"$base/settings"
	tar -C "$base/root" -c . | docker import "${settings[@]/#/--change=}" - "$(cat "$base/name")" >/dev/null
done
"$@"
