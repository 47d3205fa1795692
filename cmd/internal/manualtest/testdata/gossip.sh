# The experiments with gossip. Which way wins a race depends on the machine, so the assertions are about the ways that a mode rules out, and
# about outcomes.

# none_by WAY N succeeds if none of the last N blocks has reached a peer in this way.
none_by() {
	peer testnet report --last "$2" -o json | jq -e --arg way "$1" '[.blocks[][$way]] | length > 0 and add == 0'
}
heights_are() { peer testnet status -o json | jq -e "[.peers[].height] == $1"; }
sees() { peer members --peer "$1" | grep -E "$2 .*($3)"; }
medians() { peer testnet report --last 3 -o json | jq '[.blocks[].p50_ms] | add | floor'; }

# printed PATTERN… succeeds if each pattern matches a line of block.out. It is for blocks whose lines have a random order.
printed() {
	local pattern
	cat block.out
	for pattern; do grep -qE -- "$pattern" block.out || return; done
}

follow docs/gossip.md#push-alone 1
none_by pull 10
run docs/gossip.md#push-alone 2 >block.out
printed 'peer 0 .* block pushed .* to=\[(peer-[1-6],?){6}\]'

follow docs/gossip.md#the-fan-out 1
none_by pull 10
run docs/gossip.md#the-fan-out 2 >block.out
printed '^block 11 .* 7 of 7 peers' 'PUSHED +TO +DUPLICATES FROM' '└─ peer'

# The long interval takes about ten times as long as the short one. Timers decide that, and not the machine.
follow docs/gossip.md#pull-alone 1
short=$(medians)
run docs/gossip.md#pull-alone 2 >block.out
printed 'block accepted  height=23 '
peer testnet logs 3 | grep -c 'pull sent  to=peer-.  reason=periodic  tip=2'
follow docs/gossip.md#pull-alone 3
(($(medians) > short))
none_by push 6

follow docs/gossip.md#both 1
run docs/gossip.md#both 2
follow docs/gossip.md#loss 1

run docs/gossip.md#a-partition 1
eventually sees 0 peer-6 dead
eventually sees 6 peer-0 'suspect|dead'
run docs/gossip.md#a-partition 2 >block.out
printed '>>> cut peers 5, 6' 'member is dead  peer=peer-6'
heights_are '[146, 146, 146, 146, 146, 46, 46]'

run docs/gossip.md#a-partition 3
heights_are '[146, 146, 146, 146, 146, 146, 146]'
eventually sees 0 peer-6 alive

run docs/gossip.md#a-newcomer 1 >block.out
printed 'neighbour up  peer=peer-3' 'neighbour up  peer=peer-0' 'height=146 '

run docs/gossip.md#the-replay 1
for mark in 'link latency 50ms' 'mode push"' 'set fanout 1' 'set fanout automatic'; do grep -c "$mark" gossip.html; done
