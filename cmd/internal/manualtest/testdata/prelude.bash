# The functions of the scripts in this directory. The test sets ROOT (the module), BLOCKS (the manual's blocks),
# PORTS (16 free ports) and DEADLINE (in seconds).
set -euo pipefail

# Each of these homes has its own loopback ports, so that they fit on one machine. Commands query alice.
declare -A api listen pid
read -ra ports <<<"$PORTS"
for name in alice bob carol dave erin frank grace heidi; do
	api[$name]=127.0.0.1:${ports[0]} listen[$name]=/ip4/127.0.0.1/udp/${ports[1]}/quic-v1
	ports=("${ports[@]:2}")
done
export GRAPEVINE_API=${api[alice]}

finish() {
	local code=$? name
	for name in "${!pid[@]}"; do
		stop "$name" || code=1
		((code == 0)) || tail -v -n 100 "$name.log"
	done
	[[ ! -d .testnet ]] || command peer testnet down --remove
	exit "$code"
}
trap finish EXIT
trap 'exit 143' TERM

# run PAGE#SECTION N runs a block of the manual. Its API addresses become alice's, and paths below /mnt become relative.
run() {
	local commands
	printf '\n== %s\n' "$*"
	commands=$(sed -E "s/(alice\.example\.com|localhost|127\.0\.0\.1|[$]HOST):9700/${api[alice]}/g; s/alice\.example\.com/127.0.0.1/g; s| /mnt/| mnt/|g" "$BLOCKS/$*")
	eval "$commands"
}

# follow PAGE#SECTION N runs a block, which must print what the page shows.
follow() {
	run "$@" >block.out
	shows "$@"
}

# observe PAGE#SECTION N repeats a block that changes nothing, until it prints what the page shows. It may exit with an error.
observe() {
	eventually look "$@"
	cat block.out
}
look() {
	run "$@" >block.out 2>&1 || true
	shows "$@"
}

# shows PAGE#SECTION N succeeds if block.out has the lines of the block's output, in their order. "…" stands for any text, a
# duration for any duration, and a number for any number, except in counts such as "2 of 4".
shows() {
	local pattern
	cat block.out
	pattern=$(sed -E 's/[][().*+?^$|{}\\]/\\&/g; s/…/.*/g; s/[0-9]+(\\\.[0-9])? m?s( |,|\\|$)/<time>\2/g; /[0-9] of [0-9]/!s/[0-9]+/[0-9]+/g
		s/<time>/[0-9.]+ (ms|s|min)( [0-9]+ s)?/g; s/^ */.*/; s/ +/ /g' "$BLOCKS/$*.out" | tr -d '\n')
	tr -s ' \n' ' ' <block.out | grep -E -- "$pattern" >/dev/null && return
	echo "the page shows instead:" && cat "$BLOCKS/$*.out" && return 1
}

# peer is the program, except that "peer start --home NAME" runs in the background, as if in another terminal.
peer() {
	if [[ $1 != start ]]; then
		command peer "$@"
		return
	fi
	(exec peer "$@" --api "${api[$3]}" --listen "${listen[$3]}") >>"$3.log" 2>&1 &
	pid[$3]=$!
	eventually peer health --api "${api[$3]}"
}

# eventually repeats a command until it succeeds, or until the deadline, like testkit.Wait.
eventually() {
	local deadline=$((SECONDS + DEADLINE))
	until "$@" >last.out 2>&1; do
		((SECONDS < deadline)) || { echo "never succeeded: $*" && cat last.out && return 1; }
		sleep 0.2
	done
}

stop() {
	local name
	for name; do
		kill "${pid[$name]}" && wait "${pid[$name]}" || return
		unset "pid[$name]"
	done
}

ready() {
	local name
	for name; do eventually peer health --ready --api "${api[$name]}"; done
}

# reports NAME TEXT succeeds if the peer's status contains the text.
reports() { [[ $(peer status --api "${api[$1]}" | tr -s ' \n' ' ') == *"$2"* ]]; }

# commit NAME… commits a transaction, and waits until the named peers have it. It leaves the ID in TX.
commit() {
	local name
	TX=$(peer tx submit "$RANDOM" --wait --api "${api[$1]}" -o json | jq -r '.txs[0].id')
	for name; do eventually has "$name"; done
}
has() { [[ $(peer tx get "$TX" --api "${api[$1]}") == *committed* ]]; }

id() { peer key show "$@" -o json | jq -r .peer_id; }
address() { echo "${listen[$1]}/p2p/$(id --home "$1")"; }

# identities NAME… creates identities, and sets BOB to the ID of bob, and so on.
identities() {
	local name
	for name; do
		peer key new --home "$name" >/dev/null
		printf -v "${name^^}" %s "$(id --home "$name")"
	done
}

# join NAME… starts peers in alice's network.
join() {
	local name
	for name; do
		peer init --home "$name" --genesis alice/genesis.json --bootstrap "$(address alice)" >/dev/null
		peer start --home "$name"
	done
}
