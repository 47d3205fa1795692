#!/bin/bash
# What packaging/test.sh does in a Debian of its own, which has /earlier.deb and /new.deb.
set -euo pipefail
home=/var/lib/grapevine settings=/etc/grapevine/config.toml unit=/usr/lib/systemd/system/grapevine.service

say() { printf -- '-- %s\n' "$*"; }
fail() {
	printf 'FAILED: %s\n' "$*" >&2
	exit 1
}
# until waits, for a minute at most, until a command succeeds.
until_so() {
	local i
	for ((i = 0; i < 240; i++)); do
		if "$@" >/dev/null 2>&1; then return; fi
		sleep 0.25
	done
	fail "after a minute it is not so: $*"
}
height() { peer status -o json | sed -n 's/.*"height":"\?\([0-9]*\).*/\1/p'; }

# The main job, as a user who has neither Go nor a checkout.
main_job() {
	useradd --create-home alice
	runuser -u alice -- bash -euo pipefail -c '
		cd
		seq 200 | sed "s/^/line /" >lines
		peer testnet up -n 4
		peer testnet submit lines
		peer testnet check lines
		timeout --signal=INT 3 peer testnet watch --from-start >blocks || true
		grep "block 1 " blocks
		peer testnet down --remove
		lab run small -n 8'
}

# serve starts what the service starts, as its user.
serve() {
	local command
	read -ra command < <(sed -n 's/^ExecStart=//p' "$unit")
	setpriv --reuid=grapevine --regid=grapevine --init-groups "${command[@]}" 2>/tmp/log &
	served=$!
	until_so peer status
}
unserve() {
	kill "$served"
	wait "$served"
}

# removed removes the package, and then its settings: key and ledger stay.
removed() {
	dpkg --remove grapevine
	[[ ! -e /usr/bin/peer && -f $settings && -d $home/ledger ]] || fail 'remove took more than the programs, or left them'
	dpkg --purge grapevine | tee /tmp/purge
	grep -q "stay in $home" /tmp/purge || fail 'purge does not say where key and ledger are'
	[[ -f $home/identity.key && -f $home/orderer.lock && -d $home/ledger ]] || fail 'purge took key or ledger'
	[[ ! -e /etc/grapevine ]] || fail 'purge left the settings'
}

without_systemd() {
	say 'install'
	dpkg --install /earlier.deb
	[[ $(stat -c %U:%a "$home") == grapevine:750 ]] || fail "$home is $(stat -c %U:%a "$home")"
	say 'the main job'
	main_job
	say "the service's command line, as its user"
	peer init --home "$home" --chain-id test --alone
	[[ $(stat -c %U:%a "$home-administrator.key") == root:600 ]] || fail "the administrator's key is of $(stat -c %U:%a "$home-administrator.key")"
	serve
	peer tx submit before --wait
	unserve
	say 'upgrade'
	local before after
	before=$(peer --version) settled=$(md5sum "$settings")
	dpkg --install /new.deb
	after=$(peer --version)
	[[ $before != "$after" ]] || fail "before and after it is $after"
	[[ $settled == "$(md5sum "$settings")" ]] || fail 'the settings have changed'
	serve
	[[ $(height) == 1 ]] || fail "the chain goes on at $(height), not at 1"
	peer tx submit after --wait
	[[ $(height) == 2 ]] || fail "the chain is at $(height), not at 2"
	unserve
	say 'remove, and purge'
	removed
}

pid() { systemctl show -P MainPID grapevine; }
restarted() { [[ $(pid) != 0 && $(pid) != "$1" ]] && systemctl is-active grapevine; }

agent_pid() { systemctl show -P MainPID grapevine-agent; }
agent_restarted() { [[ $(agent_pid) != 0 && $(agent_pid) != "$1" ]]; }
agent_stopped() { [[ $(systemctl show -P ActiveState grapevine-agent) == inactive ]]; }
time_of() { systemctl show -P "$2TimestampMonotonic" "$1"; }

# key_in_agent follows docs/keys.md with the running peer.
key_in_agent() {
	local old agent
	say 'the key moves into an agent'
	(umask 077 && peer key export --home "$home" --format openssh >/etc/grapevine-key)
	peer key export --home "$home" >/tmp/identity.pub
	mv /tmp/identity.pub "$home/identity.key"
	printf '#!/bin/sh\nexec ssh-add /etc/grapevine-key\n' | install /dev/stdin /etc/grapevine/add-key
	sed -i '1i key_agent = "/run/grapevine-agent/socket"' "$settings"
	systemctl enable grapevine-agent
	systemctl restart grapevine
	peer tx submit 'signed by the agent' --wait

	say 'a peer whose agent has lost the key gets a new agent'
	old=$(pid) agent=$(agent_pid)
	SSH_AUTH_SOCK=/run/grapevine-agent/socket ssh-add -D
	peer tx submit 'cannot be signed yet'
	until_so restarted "$old"
	agent_restarted "$agent" || fail 'the agent was not restarted with the peer'
	until_so peer tx submit 'signed by a new agent' --wait

	say 'an agent that is killed comes back'
	agent=$(agent_pid)
	kill -KILL "$agent"
	until_so agent_restarted "$agent"
	until_so peer tx submit 'signed after a kill' --wait

	say 'the agent stops last'
	systemctl stop grapevine
	until_so agent_stopped
	(($(time_of grapevine InactiveEnter) <= $(time_of grapevine-agent ActiveExit))) || fail 'the agent stopped before the peer'
}

with_systemd() {
	local old
	say 'install: nothing starts without a home'
	dpkg --install /earlier.deb
	systemctl is-enabled grapevine
	[[ $(systemctl show -P ActiveState -P ConditionResult grapevine | xargs) == 'inactive no' ]] || fail "the service is $(systemctl status grapevine)"
	say 'start'
	peer init --home "$home" --chain-id test --alone
	systemctl start grapevine
	systemctl is-active grapevine
	peer tx submit before --wait
	until_so eval 'systemctl show -P StatusText grapevine | grep "^height 1, neighbours 0$"'
	say 'upgrade: it is restarted'
	old=$(pid)
	dpkg --install /new.deb
	restarted "$old" || fail 'the upgrade did not restart the service'
	[[ $(height) == 1 ]] || fail "the chain goes on at $(height), not at 1"
	say 'new settings'
	sed -i 's/^#log_level = .*/log_level = "debug"/' "$settings"
	systemctl reload grapevine
	until_so eval 'journalctl -u grapevine | grep "settings reloaded.*log_level"'
	say 'a peer that hangs is started again'
	mkdir -p /run/systemd/system/grapevine.service.d
	printf '[Service]\nWatchdogSec=5s\nRestartSec=1s\n' >/run/systemd/system/grapevine.service.d/soon.conf
	systemctl daemon-reload
	systemctl restart grapevine
	old=$(pid)
	kill -STOP "$old"
	until_so restarted "$old"
	journalctl -u grapevine | grep 'Watchdog timeout'
	peer tx submit after --wait
	say 'what was stopped stays so in an upgrade'
	systemctl stop grapevine
	dpkg --install /new.deb
	! systemctl is-active grapevine || fail 'the upgrade started what was stopped'
	say 'remove, and purge'
	systemctl start grapevine
	old=$(pid)
	removed
	[[ ! -e /proc/$old ]] || fail 'the service still runs'
	say 'install again: what purge has left goes on, once somebody says so'
	dpkg --install /new.deb | tee /tmp/again
	! systemctl is-active grapevine || fail 'the package started a peer that may have moved'
	! systemctl is-enabled grapevine || fail 'a peer that may have moved starts with the machine'
	grep -q '^systemctl enable --now grapevine$' /tmp/again || fail 'nobody says how to start the peer that is there'
	systemctl enable --now grapevine
	[[ $(height) == 2 ]] || fail "the chain goes on at $(height), not at 2"
	say 'begin anew'
	systemctl stop grapevine
	rm -r "$home" /etc/grapevine
	! peer init --home "$home" || fail 'the home was made without its settings in /etc'
	DEBIAN_FRONTEND=noninteractive dpkg-reconfigure grapevine
	peer init --home "$home" --alone
	[[ -f $settings && $(stat -c %U "$home/identity.key") == grapevine ]] || fail 'the new home is not the service'\''s'
	systemctl start grapevine
	[[ $(height) == 0 ]] || fail "the new chain is at $(height)"
	key_in_agent
}

"$1"
