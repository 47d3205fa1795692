# The example of embedding, in a module outside the checkout.
GRAPEVINE=$ROOT

run docs/embedding.md#a-program-that-runs 1
follow docs/embedding.md#a-program-that-runs 2

# The next run continues the chain.
./embed again >out
(($(grep -c 'has "again" in block' out) == 4))
peer ledger verify --home data/node-3

# Its genesis is the one that peer init writes.
others=$(id --home data/node-1),$(id --home data/node-2),$(id --home data/node-3)
peer init --home alice --key data/node-0/identity.key --chain-id example --orderer "$others" --administrator "$(id --file data/administrator.key)"
diff alice/genesis.json data/node-0/genesis.json
