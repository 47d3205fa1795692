# CometBFT's own kvstore on a testnet, whose first peer then stands in for alice.
export GOBIN=$PWD/bin PATH=$PWD/bin:$PATH
run docs/abci.md#abci-applications 1

api[alice]=$(peer testnet status -o json | jq -r '.peers[0].api')
GRAPEVINE_API=${api[alice]}
# The block prints the values that it then uses, so an earlier write of the same payload supplies them.
read -r TX HEIGHT < <(peer tx submit door=open --wait -o json | jq -r '.txs[0] | "\(.id) \(.height)"')
follow docs/applications.md#results-and-queries 1
[[ $(peer query door --min-height "$HEIGHT") == *open* ]]

cp .testnet/peer-0/genesis.json .
run docs/proofs.md#results 1
