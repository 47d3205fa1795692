#!/usr/bin/env bash
# Stands for the peer program in lab's --peer-binary. It is the program in PEER, except that a peer first moves its key into an
# ssh-agent of its own, which ends with it. If PKCS11_LIBRARY names SoftHSM's library, the agent keeps the key there.
set -euo pipefail
[[ ${1-} == start ]] || exec "$PEER" "$@"

arguments=("$@")
while [[ $1 != --home ]]; do shift; done
home=$2

# ssh-agent runs a command in its own place, with SSH_AUTH_SOCK set.
if [[ -z ${AGENT_DIR-} ]]; then
	export AGENT_DIR=$home/agent-$$ # an agent deletes its socket up to 10 s after its peer has ended, when the next run may have that home
	export SOFTHSM2_CONF=$AGENT_DIR/softhsm.conf
	mkdir -m 700 "$AGENT_DIR"
	echo "directories.tokendir = $AGENT_DIR" >"$SOFTHSM2_CONF"
	exec ssh-agent -a "$AGENT_DIR/socket" "$0" "${arguments[@]}"
fi

add_through_hsm() {
	local pin=1234
	softhsm2-util --init-token --free --label peer --pin $pin --so-pin $pin
	"$PEER" key export --home "$home" --format pkcs8 >"$AGENT_DIR/key.pem"
	softhsm2-util --import "$AGENT_DIR/key.pem" --token peer --label key --id 01 --pin $pin

	printf '#!/bin/sh\necho %s\n' $pin | install /dev/stdin "$AGENT_DIR/pin"
	SSH_ASKPASS=$AGENT_DIR/pin SSH_ASKPASS_REQUIRE=force ssh-add -q -s "$PKCS11_LIBRARY"
}

if [[ -n ${PKCS11_LIBRARY-} ]]; then
	add_through_hsm >/dev/null
else
	"$PEER" key export --home "$home" --format openssh | ssh-add -q -
fi
"$PEER" key export --home "$home" >"$AGENT_DIR/identity.pub"
mv "$AGENT_DIR/identity.pub" "$home/identity.key"
exec "$PEER" "${arguments[@]}" --key-agent "$SSH_AUTH_SOCK"
