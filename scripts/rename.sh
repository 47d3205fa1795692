#!/usr/bin/env bash
# Gives the Go module the path under which the repository is hosted, in one commit.
set -euo pipefail
cd "$(dirname "$0")/.."

usage() {
	cat <<'HELP'
Usage: scripts/rename.sh MODULE

Renames the Go module, and commits that. MODULE is the repository's URL without https://.
After a push, go install MODULE/cmd/peer@REVISION works, and programs import MODULE/node.

Programs, protocols, files and metrics keep their names: peers of a renamed module work in
one network with all others. The checkout must have no changes. It needs git and Go.

Example:
  scripts/rename.sh example.org/team/grapevine && git push
HELP
}

die() { # wrong usage
	printf 'scripts/rename.sh: %s\n' "$1" >&2
	usage >&2
	exit 2
}

fail() {
	printf 'scripts/rename.sh: %s\n' "$1" >&2
	exit 1
}

case ${1-} in
-h | --help) usage && exit 0 ;;
-*) die "unknown flag $1" ;;
esac
(($# == 1)) || die "want one module path, not $#"
new=$1
[[ $new =~ ^[a-z0-9][a-z0-9.-]*(/[A-Za-z0-9_][A-Za-z0-9._~-]*)*$ ]] ||
	die "$new is no module path: want host and path without https:// and without a port, such as example.org/team/grapevine"
old=$(go list -m)
[[ $new != "$old" ]] || fail "the module is called $new already"
changes=$(git status --porcelain)
[[ -z $changes ]] || fail "this checkout has changes, which the commit would have too: commit them, or git stash -u
$changes"
git var GIT_AUTHOR_IDENT >/dev/null || fail 'git does not know who commits: set user.name and user.email'

trap 'git reset --quiet --hard; echo "scripts/rename.sh: nothing was changed" >&2' EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

# A package's path is the module's and a folder of it, after a quote or after "go doc". Other words that begin with the module's
# name are file names, versions and protocols, which stay.
folders=$(git ls-files -- '*/*.go' | cut -d/ -f1 | sort -u | paste -s -d'|' -)
packages="([\"\`]|go doc )${old//./\\.}/($folders)([\"\`/.\\\\])"
git grep -lE "$packages" -- '*.go' '*.proto' '*.md' ':!*.pb.go' ':!*.connect.go' | while read -r file; do
	sed -E -i.renamed "s#$packages#\1$new/\2\3#g" "$file"
	rm "$file.renamed"
done
go mod edit -module "$new"
scripts/generate.sh # descriptors have the paths too, and their lengths
git diff --name-only -z -- '*.go' | xargs -0 "$(go env GOROOT)/bin/gofmt" -w
go list -deps -test ./... >/dev/null # all imports are found
git commit --quiet --all --message "Rename the module to $new"
trap - EXIT
printf 'The module is %s now. After git push:\n  go install %s/cmd/peer@%s\n' "$new" "$new" "$(git rev-parse --short=12 HEAD)"
