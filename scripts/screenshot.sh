#!/usr/bin/env bash
# Takes the README's picture of the page that every peer serves. It runs the commands of the README's quick start, from its text.
set -euo pipefail
cd "$(dirname "$0")/.."

usage() {
	cat <<'HELP'
Usage: scripts/screenshot.sh [FILE]

  FILE        where the picture goes (default docs/page.png)

Needs Go, curl, and chromium or google-chrome. It takes about a minute.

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
export PATH=$PWD/bin:$PATH
readme=$PWD/README.md
file=$(realpath -m -- "$file")
dir=$(mktemp -d)
cd "$dir"
trap 'peer testnet down >/dev/null; rm -rf -- "$dir"' EXIT

# quick_start N prints the commands of that block of "Start here".
quick_start() {
	awk -v wanted="$1" '
		/^## / { is_inside = $0 == "## Start here" }
		is_inside && /^```/ { fences++; is_session = $0 == "```console"; next }
		is_inside && fences == 2 * wanted - 1 && (!is_session || sub(/^\$ /, ""))
	' "$readme"
}

page=$(quick_start 2 | bash -e | sed -n 's/^Watch it in a browser: //p')

# Peers report only while somebody watches. The stream ends with the testnet.
curl --silent --noproxy '*' "${page}v1/arrivals" >/dev/null &
quick_start 3 | bash -e >/dev/null

# The picture shows the last block that has needed a pull, paused during the second hop of its push.
height=$(peer testnet logs | sed -n 's/.*block accepted  height=\([0-9]*\) .*via=pull.*/\1/p' | tail -n 1)

"$browser" --headless --no-sandbox --disable-gpu --hide-scrollbars --user-data-dir="$dir/browser" --window-size=1366,712 \
	--virtual-time-budget=9000 --screenshot="$dir/page.png" "$page#block/$height/90" 2>"$dir/log" || { cat "$dir/log" >&2 && exit 1; }
mv "$dir/page.png" "$file"
echo "$file: $(wc -c <"$file") bytes"
