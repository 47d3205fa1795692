# The tour of a testnet.
follow docs/testnet.md#a-tour 1
follow docs/testnet.md#a-tour 2
run docs/testnet.md#reading-the-logs 1
follow docs/testnet.md#peers-come-and-go 1
run docs/testnet.md#how-blocks-have-spread 1 >block.out
grep -E '^8 peers, height 3: the ledgers agree' block.out
grep -E '^block 3 .* has reached 7 of 7 peers' block.out
run docs/testnet.md#changing-the-gossip 1 >block.out
grep 'block pushed  height=4 ' block.out
follow docs/testnet.md#links 1
run docs/testnet.md#the-leader-fails 1
run docs/testnet.md#the-leader-fails 2 >block.out
grep -E 'expected transactions exactly once: +yes' block.out
