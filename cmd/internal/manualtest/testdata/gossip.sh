# The experiments with gossip, in a directory that is laid out like the archive. Which way wins a race depends on the machine, so the
# assertions are about the ways that a mode rules out, and about outcomes.
mkdir bin scripts
ln -s "$(type -P peer)" bin
cp "$ROOT/scripts/testnet.sh" scripts

# none_by WAY succeeds if none of the last ten blocks has reached a peer in this way.
none_by() {
	peer testnet report --last 10 -o json | jq -e --arg way "$1" '[.blocks[][$way]] | length == 10 and add == 0'
}
heights_are() { peer testnet status -o json | jq -e "[.peers[].height] == $1"; }
sees() { peer members --peer "$1" | grep -E "$2 .*($3)"; }

follow docs/gossip.md#push-alone 1
none_by pull
follow docs/gossip.md#the-fan-out 1
none_by pull
follow docs/gossip.md#pull-alone 1
none_by push
follow docs/gossip.md#both 1
follow docs/gossip.md#loss 1

run docs/gossip.md#a-partition 1
eventually sees 0 peer-6 dead
eventually sees 6 peer-0 'suspect|dead'
run docs/gossip.md#a-partition 2
heights_are '[150, 150, 150, 150, 150, 50, 50]'

run docs/gossip.md#a-partition 3
heights_are '[150, 150, 150, 150, 150, 150, 150]'
eventually sees 0 peer-6 alive
run docs/gossip.md#a-partition 4
