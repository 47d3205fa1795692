# A key is made in SoftHSM, and its peer takes the place of one of four orderers. The new orderer's votes are then needed.
identities carol dave erin
peer init --home alice
peer start --home alice
join carol dave erin
ready alice carol dave erin
peer chain propose --add-orderer "$CAROL,$DAVE,$ERIN" --key alice-administrator.key --submit

sockets=$(mktemp -d) # the path of a socket must be short
AGENT=$sockets/agent
export SOFTHSM2_CONF=$sockets/softhsm.conf SSH_ASKPASS=$sockets/pin SSH_ASKPASS_REQUIRE=force
echo "directories.tokendir = $sockets" >"$SOFTHSM2_CONF"
printf '#!/bin/sh\necho 1234\n' >"$SSH_ASKPASS"
chmod +x "$SSH_ASKPASS"
softhsm2-util --init-token --free --label bob --pin 1234 --so-pin 1234
pkcs11-tool --module "$PKCS11_LIBRARY" --login --pin 1234 --keypairgen --key-type EC:edwards25519 --id 01 | grep 'never extractable'

ssh-agent -D -a "$AGENT" >agent.log &
agent=$!
trap 'kill "$agent"; rm -r "$sockets"; exit 1' ERR
eventually test -S "$AGENT"

cp alice/genesis.json .
ADDRESS=$(address alice)
export ADDRESS
run docs/keys.md#an-orderer-whose-key-is-made-in-the-hsm 1
peer start --home bob
ready bob

NEW=$(id --home bob) OLD=$ERIN
export NEW OLD
run docs/orderers.md#replacing-an-orderer 1
commit alice bob carol dave
stop erin dave
commit bob alice carol

stop bob
kill "$agent"
rm -r "$sockets"
