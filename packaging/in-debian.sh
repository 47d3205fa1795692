#!/bin/bash
# What packaging/test.sh does in a Debian of its own, which has /earlier.deb and /new.deb. With systemd it also has a recent OpenSSH in /opt/openssh.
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

# serve starts what the service starts, as its user, with more flags.
serve() {
	local command
	read -ra command < <(sed -n 's/^ExecStart=//p' "$unit")
	setpriv --reuid=grapevine --regid=grapevine --init-groups "${command[@]}" "$@" 2>/tmp/log &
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
	as_peer sed -i 's/^#log_format/# log_format/' "$settings" || fail "without an agent, the peer's user cannot edit the settings"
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
}

agent_pid() { systemctl show -P MainPID grapevine-agent; }
agent_restarted() { [[ $(agent_pid) != 0 && $(agent_pid) != "$1" ]]; }
agent_is() { [[ $(systemctl show -P ActiveState grapevine-agent) == "$1" ]]; }
time_of() { systemctl show -P "$2TimestampMonotonic" "$1"; }
as_peer() { runuser -u grapevine -- "$@"; }
set_key_agent() { sed -i '1i key_agent = "/run/grapevine-agent/socket"' "$settings"; }

# manual HEADING N runs a block of the installed keys.md, with the package's home.
manual() {
	local commands
	commands=$(awk -v heading="## $1" -v n="$2" '
		/^## / { is_section = $0 == heading }
		/^```$/ { is_block = 0 }
		is_block
		is_section && /^```sh$/ { is_block = ++seen == n }' /usr/share/doc/grapevine/docs/keys.md |
		sed -E "s#--home (alice|bob)#--home $home#; s# alice/# $home/#")
	[[ -n $commands ]] || fail "keys.md has no block $2 under $1"
	eval "$commands"
}

# install_anew installs a package where nothing is left of another.
install_anew() {
	systemctl disable --now grapevine-agent
	dpkg --purge grapevine
	rm -rf "$home" "$home-administrator.key" /etc/grapevine /root/alice.secret
	dpkg --install "$1"
}

# upgrade_with_agent begins with what the first package with an agent, and its manual, have left.
upgrade_with_agent() {
	local agent
	say 'an upgrade keeps the agent, and its script'
	install_anew /earlier.deb
	as_peer peer init --home "$home" --chain-id test --alone --fixed-rules
	(umask 077 && peer key export --home "$home" --format openssh >/root/alice.secret)
	peer key export --home "$home" >identity.pub
	mv identity.pub "$home/identity.key"
	printf '#!/bin/sh\nexec ssh-add /root/alice.secret\n' | install /dev/stdin /etc/grapevine/add-key
	set_key_agent
	systemctl enable grapevine-agent
	systemctl restart grapevine
	chmod -t /etc/grapevine
	agent=$(agent_pid)
	dpkg --install /new.deb
	agent_restarted "$agent" || fail 'the upgrade did not restart the agent'
	peer tx submit 'signed after the upgrade' --wait
	[[ $(stat -c %U:%G:%a "$settings") == root:grapevine:664 ]] || fail "not both root and the peer's user can edit the settings"

	say "an upgrade takes the script from the peer's user"
	chmod -t /etc/grapevine
	chown grapevine: /etc/grapevine/add-key
	chmod g+w /etc/grapevine/add-key
	DPKG_MAINTSCRIPT_PACKAGE=grapevine /var/lib/dpkg/info/grapevine.postinst configure 0.9.0
	peer tx submit 'signed after another upgrade' --wait
	script_is_roots
}

script_is_roots() {
	! as_peer mv /etc/grapevine/add-key /etc/grapevine/old || fail "the peer's user can replace the script"
	! as_peer test -w /etc/grapevine/add-key || fail "the peer's user can edit the script"
}

key_moves_into_agent() {
	say "root runs no script of the peer's user"
	install_anew /new.deb
	printf '#!/bin/sh\ntouch /run/has-run\n' | as_peer tee /etc/grapevine/add-key >/dev/null
	as_peer chmod +x /etc/grapevine/add-key
	systemctl enable grapevine-agent
	dpkg --install /new.deb
	! systemctl start grapevine-agent || fail 'the agent has accepted the script'
	[[ ! -e /run/has-run ]] || fail 'the script has run'
	rm /etc/grapevine/add-key
	systemctl disable grapevine-agent

	say 'the key moves into an agent'
	peer init --home "$home" --chain-id test --alone
	systemctl start grapevine
	manual 'With systemd' 2
	(umask 077 && manual 'Moving an existing key' 1) || fail 'the key has not moved'
	set_key_agent
	printf '#!/bin/sh\nssh-add /root/alice.secret\n' | install /dev/stdin /etc/grapevine/add-key
	manual 'With systemd' 4
	peer tx submit 'signed by the agent' --wait
	peer backup /var/tmp/backup --home "$home"
	script_is_roots
}

agent_follows_peer() {
	local old agent
	say 'a peer whose agent has lost the key gets a new agent'
	old=$(pid) agent=$(agent_pid)
	SSH_AUTH_SOCK=/run/grapevine-agent/socket ssh-add -D
	until_so restarted "$old"
	agent_restarted "$agent" || fail 'the agent was not restarted with the peer'
	until_so peer tx submit 'signed by a new agent' --wait

	say 'an agent that is killed comes back'
	agent=$(agent_pid)
	kill -KILL "$agent"
	until_so agent_restarted "$agent"
	until_so peer tx submit 'signed after a kill' --wait

	say 'the agent starts after the network, and stops last'
	systemctl show -P After grapevine-agent | grep -qw network-online.target || fail 'the agent does not wait for the network'
	systemctl stop grapevine
	until_so agent_is inactive
	(($(time_of grapevine InactiveEnter) <= $(time_of grapevine-agent ActiveExit))) || fail 'the agent stopped before the peer'
}

# start_by_hand follows "Maintenance" in install.md, with flags of peer start.
start_by_hand() {
	say "a peer that is started by hand uses the agent: $*"
	systemctl stop grapevine
	systemctl start grapevine-agent
	! systemctl is-active grapevine || fail "the agent has started the peer's service"
	serve "$@"
	until_so peer tx submit 'signed in an emergency' --wait
	unserve
	systemctl start grapevine
}

# make_hsm makes a token with a key. The library is OpenSC's spy, which logs each call and passes it on to SoftHSM.
make_hsm() {
	local variables=(SOFTHSM2_CONF=/opt/hsm/softhsm.conf PKCS11SPY=/opt/hsm/lib/libsofthsm2.so PKCS11SPY_OUTPUT=/opt/hsm/state/calls)
	install -D /usr/lib/*/pkcs11-spy.so /opt/hsm/lib/libpkcs11.so
	install /usr/lib/softhsm/libsofthsm2.so /opt/hsm/lib/
	install -d -o grapevine /opt/hsm/state /opt/hsm/state/tokens
	echo 'directories.tokendir = /opt/hsm/state/tokens' >/opt/hsm/softhsm.conf
	as_peer env "${variables[@]}" softhsm2-util --init-token --free --label peer --pin "$PIN" --so-pin "$PIN"
	as_peer env "${variables[@]}" pkcs11-tool --module "$PKCS11_LIBRARY" --login --pin "$PIN" --keypairgen --key-type EC:edwards25519 --id 01
	printf '[Service]\nEnvironment=%s\n' "${variables[*]}" | install -D -m 644 /dev/stdin /run/systemd/system/grapevine-agent.service.d/softhsm.conf
}

key_is_made_in_hsm() {
	say 'a peer joins with a key that is made in an HSM'
	install_anew /new.deb
	PIN=1234 PKCS11_LIBRARY=/opt/hsm/lib/libpkcs11.so
	make_hsm
	peer init --home founder --alone --api off --listen /ip4/127.0.0.1/udp/9711/quic-v1
	peer start --home founder 2>founder.log &
	founder=$!
	cp founder/genesis.json .
	export ADDRESS
	ADDRESS=/ip4/127.0.0.1/udp/9711/quic-v1/p2p/$(peer key show --home founder)
	printf '#!/bin/sh\necho %s\n' "$PIN" | install /dev/stdin /root/type-pin

	manual 'With systemd' 1
	manual 'With systemd' 2
	SSH_ASKPASS=/root/type-pin SSH_ASKPASS_REQUIRE=force manual 'An orderer whose key is made in the HSM' 1
	manual 'With systemd' 3
	manual 'With systemd' 4
	until_so peer tx submit 'through a peer with an HSM' --wait
	! as_peer cat /etc/grapevine-agent/pin || fail "the peer's user can read the PIN"
}

failed_logins() { grep -c CKR_PIN_INCORRECT /opt/hsm/state/calls; }
refusals() { journalctl -u grapevine-agent | grep -c 'check the PIN' || true; }
has_more_refusals() { (($(refusals) > $1)); }

wrong_pin_is_tried_once() {
	local before
	say 'a wrong PIN is tried once'
	PIN=4321 manual 'With systemd' 3
	! manual 'With systemd' 4 || fail 'the wrong PIN was not reported'
	for _ in 1 2 3; do
		until_so agent_is failed
		before=$(refusals)
		systemctl --no-block restart grapevine
		until_so has_more_refusals "$before"
	done
	until_so peer health
	[[ $(failed_logins) == 1 ]] || fail "the HSM has seen $(failed_logins) failed logins"

	say 'a person corrects it'
	manual 'With systemd' 3
	rm /etc/grapevine-agent/login-failed
	manual 'With systemd' 4
	until_so peer tx submit 'with the right PIN' --wait
}

with_agent() {
	cd /root
	printf '[Service]\nRestartSec=1s\n' | install -D -m 644 /dev/stdin /run/systemd/system/grapevine.service.d/soon.conf
	upgrade_with_agent

	key_moves_into_agent
	agent_follows_peer
	start_by_hand --reset-lock --alone

	key_is_made_in_hsm
	start_by_hand --log-level debug
	wrong_pin_is_tried_once
	kill "$founder"
}

"$1"
