#!/usr/bin/env bash
# Takes the README's picture of the page that every node serves: of a testnet of seven real peers on emulated links, under some load.
# Four of them order, so a block arrives before it is final. The small fan-out makes blocks take several hops.
# Two peers are cut off and catch up, and then a third is cut off.
set -euo pipefail
cd "$(dirname "$0")/.."

usage() {
	cat <<'HELP'
Usage: scripts/screenshot.sh [FILE]

  FILE        where the picture goes (default docs/page.png)

Needs Go, curl, and chromium or google-chrome. It takes about two minutes.

Example:
  scripts/screenshot.sh /tmp/page.png
HELP
}

case ${1-} in
-h | --help) usage && exit 0 ;;
-*)
	printf 'scripts/screenshot.sh: unknown argument %s\n' "$1" >&2
	usage >&2
	exit 2
	;;
esac
file=${1:-docs/page.png}
for browser in chromium chromium-browser google-chrome ''; do
	[[ -n $browser ]] || { echo 'scripts/screenshot.sh: neither chromium nor google-chrome is installed' >&2 && exit 1; }
	command -v "$browser" >/dev/null && break
done

go build -o bin/peer ./cmd/peer
dir=$(mktemp -d)
load=
trap '[[ -z $load ]] || kill "$load"; bin/peer testnet down --dir "$dir/net" >/dev/null; rm -rf -- "$dir"' EXIT
api=$(bin/peer testnet up -n 7 --orderers 4 --latency 50ms --bandwidth 20mbit --fanout 2 --dir "$dir/net" | sed -n 's/^1  *\([^ ]*\).*/\1/p')
bin/peer testnet load --rate 0.7 --through 0 --duration 5m --dir "$dir/net" >/dev/null 2>&1 &
load=$!

# Peers report only while somebody watches. The stream ends with the testnet.
curl --silent --noproxy '*' "http://$api/v1/arrivals" >/dev/null &

sleep 12
bin/peer testnet cut 5 6 --dir "$dir/net" >/dev/null
sleep 38 # until the connections have ended, and no push waits in them
bin/peer testnet heal --dir "$dir/net" >/dev/null
sleep 18
bin/peer testnet cut 4 --dir "$dir/net" >/dev/null
sleep 15

# The picture pauses the last block that came to a peer by a second hop of push, before that hop ends.
height=$(bin/peer testnet logs --dir "$dir/net" | sed -n 's/.*block accepted  height=\([0-9]*\) .*via=push.*hop=1 .*/\1/p' | tail -n 1)

"$browser" --headless --no-sandbox --disable-gpu --hide-scrollbars --user-data-dir="$dir/browser" --window-size=1200,1119 \
	--virtual-time-budget=9000 --screenshot="$dir/page.png" "http://$api/#block/$height/90" 2>"$dir/log" || { cat "$dir/log" >&2 && exit 1; }
mv "$dir/page.png" "$file"
echo "$file: $(wc -c <"$file") bytes"
