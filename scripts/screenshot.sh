#!/usr/bin/env bash
# Takes the README's picture of the page that every node serves: of a testnet of seven real peers on emulated links, under some load.
# The small fan-out makes blocks take several hops.
set -euo pipefail
cd "$(dirname "$0")/.."

usage() {
	cat <<'HELP'
Usage: scripts/screenshot.sh [FILE]

  FILE        where the picture goes (default docs/page.png)

Needs Go, and chromium or google-chrome.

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
api=$(bin/peer testnet up -n 7 --latency 50ms --bandwidth 20mbit --fanout 2 --dir "$dir/net" | sed -n 's/^1  *\([^ ]*\).*/\1/p')
bin/peer testnet load --rate 4 --duration 1m --dir "$dir/net" >/dev/null 2>&1 &
load=$!
sleep 8 # of blocks, before there is a picture of them
"$browser" --headless --no-sandbox --disable-gpu --hide-scrollbars --user-data-dir="$dir/browser" --window-size=1110,720 \
	--virtual-time-budget=9000 --screenshot="$dir/page.png" "http://$api/" 2>"$dir/log" || { cat "$dir/log" >&2 && exit 1; }
mv "$dir/page.png" "$file"
echo "$file: $(wc -c <"$file") bytes"
