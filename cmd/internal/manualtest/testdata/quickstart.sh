# The README's quick start. The program is built from the checkout into this directory, which is then laid out like the archive.
go() { command go -C "$ROOT" "${@/#bin\//$PWD/bin/}"; }
run README.md#start-here 1
[[ $(type -P peer) == "$PWD/bin/peer" ]]

# On a slow machine, a periodic pull could overtake a push, and catch-up could overtake the pull for a gap. Without those two timers, only the
# shape of the tree is random.
peer() {
	if [[ $2 == up ]]; then set -- "$@" --pull-every 1h --catchup=false; fi
	command peer "$@"
}

run README.md#start-here 2 >block.out
cat block.out
grep -E '^block 1 .* has reached 7 of 7 peers' block.out
grep -E '^(│|  )  ?(├|└)─ peer [1-5] +push' block.out
grep -E 'peer 6 +pull' block.out
grep -E '^Push missed peer 6: it was down.* pull .*brought the block' block.out

run README.md#start-here 3
run README.md#start-here 4
[[ ! -e .testnet ]]
