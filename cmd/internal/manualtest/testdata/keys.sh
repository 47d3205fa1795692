# A peer's key moves into ssh-agent, and the peer keeps its ID and its chain. Then a record is kept off the chain.
peer init --home alice
peer start --home alice --alone
commit alice
before=$(id --home alice)
stop alice

sockets=$(mktemp -d) # the path of a socket must be short
AGENT=$sockets/agent
ssh-agent -D -a "$AGENT" >agent.log &
agent=$!
trap 'kill "$agent"; rm -r "$sockets"; exit 1' ERR
eventually test -S "$AGENT"

run docs/keys.md#moving-an-existing-key 1
peer start --home alice --alone --key-agent "$AGENT"
ready alice
[[ $(id --home alice) == "$before" && $(<alice/identity.key) == ssh-ed25519* ]]

echo 'born on the first of May' >record.txt
run docs/security.md#personal-data 1 >block.out
peer tx prove "$(grep -oE '^[0-9a-f]{64}' block.out)" --file record.pem
peer proof verify record.pem --genesis alice/genesis.json -o json >proof.json
hash=$(cat record.salt record.txt | sha256sum | cut -c 1-64)
grep -F "$(printf %s "$hash" | base64 -w 0)" proof.json

stop alice
kill "$agent"
rm -r "$sockets"
