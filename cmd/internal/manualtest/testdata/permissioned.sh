# A permissioned network with four orderers and two administrators.
run docs/operations.md#creating-a-network 3
BOB=$(id --home bob)
identities carol dave erin
peer key new --file grace.key
peer key new --file heidi.key
GRACE=$(id --file grace.key) HEIDI=$(id --file heidi.key)
run docs/operations.md#creating-a-network 4
cp alice/genesis.json .
peer start --home alice
join bob carol dave erin
ready alice bob carol dave erin

run docs/operations.md#changing-the-rules 2
peer chain show -o json | jq -e '.rules.limits.max_tx_bytes == 1048576'
