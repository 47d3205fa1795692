#!/usr/bin/env bash
# A testnet by hand: builds the peer program and runs "peer testnet" with whatever
# follows. The network's files are in .testnet, or where --dir says.
set -euo pipefail
here=$PWD
cd "$(dirname "$0")/.."

if [[ $# -eq 0 || $1 == -h || $1 == --help ]]; then
	cat <<'HELP'
Usage: scripts/testnet.sh COMMAND [FLAGS]

  up [-n 7]                 make a testnet and start it, or start one again
     [--latency 50ms] [--bandwidth 20mbit] [--loss 1%]   on emulated links
     [--log-gossip]                                      log each push and pull
     [--mode push|pull|push-pull] [--fanout N]           how blocks spread
  status                    how each peer is doing
  submit FILE | -           submit each line through peers chosen at random
  load --rate R --duration D --size B
  watch                     the blocks as they spread
  logs [PEER…] [-f]         the peers' logs
     [--height 10-12] [--since 5m] [--events]            only some lines
  set [PEER…] FLAGS         change mode, fanout, pull-every or log-gossip
  add [--through PEER]      a new peer joins through one member
  kill PEER… | stop PEER…   crash peers; stop them cleanly
  start PEER…               start them again
  pause PEER… | resume      suspend peers; let them continue
  cut PEER…                 with links: cut peers off, or split the network
  link [PEER…] FLAGS        with links: set latency, jitter, bandwidth or loss
  heal [PEER…]              undo cut and link
  story HEIGHT | TX         who got one block from whom, how and when
  report                    how each block spread; whether the ledgers agree
  check [FILE] [--acknowledged]
  down [--remove]           end every process

PEER is a number, a name such as peer-3, or leader. Each command has a --help.

Example (docs/gossip.md has more):
  scripts/testnet.sh up --latency 50ms
  scripts/testnet.sh submit README.md --watch
  scripts/testnet.sh report
  scripts/testnet.sh down --remove
HELP
	[[ $# -gt 0 ]] || exit 2
	exit 0
fi
[[ ! -f go.mod ]] || go build -o bin/peer ./cmd/peer # else this is what scripts/package.sh has made
peer=$PWD/bin/peer
cd "$here" # relative paths are from where the script was called
exec "$peer" testnet "$@"
