#!/usr/bin/env bash
# Runs the linters on Python, JavaScript, shell scripts and workflows, and the type checkers on what is no test. It installs the pinned tools into the
# user's cache, with micromamba and npm. ShellCheck must be on the PATH. Without one of these it skips that language, and exits with 77.
set -uo pipefail
cd "$(dirname "$0")/../.." || exit

conda_tools=(python=3.11 ruff=0.16.9 mypy=2.3.0 cryptography=50.0.2)
npm_tools=(eslint@10.17.0 @eslint/js@10.0.1 globals@17.15.1 typescript@7.1.2)

untyped=(':!block/testdata/vectors.py' ':!proof/testdata/verify.py')
tests=(':!*.test.js' ':!cmd/peer/testdata/pages.mjs' ':!*.test.mjs' ':!*/test_*.py')

# These files of the web page have no complete types, so only eslint checks them. Any other file is type-checked.
untyped_modules='^web/(browser/testdata/grid|testdata/(arrivals|modules)|files/(application|block|blocks|cells|compare|dom|format|grid|gridcanvas|gridframe'
untyped_modules+='|key|live|main|model|network|pages|peers|replay|search|token|transaction|tree|tx|views))[.]m?js'

# These scripts are older than the use of ShellCheck, and have findings. Any other script is checked.
unchecked_scripts=(':!packaging/test.sh' ':!scripts/'{companies,demo,lint/run,soak,test}.sh)

# The scripts that test the manual are fragments. They have no shebang, and share variables with their runner and with the pages' commands.
fragments=cmd/internal/manualtest/testdata/

cache=${XDG_CACHE_HOME:-$HOME/.cache}/grapevine
mkdir -p "$cache" || exit

files() {
	git ls-files --cached --others --exclude-standard -z -- "$@" |
		while IFS= read -r -d '' file; do
			[[ ! -e $file ]] || printf '%s\0' "$file" # Git also lists deleted files
		done
}

# Prints the directory with some tools, which depends on their versions. A function installs them, unless an earlier run has.
tools() (
	local install=$1 dir
	shift
	dir=$cache/$(cksum <<<"$*" | cut -d' ' -f1)
	if command -v flock >/dev/null; then flock 9; fi # macOS has none
	[[ -e $dir/complete ]] || { rm -rf -- "$dir" && "$install" "$dir" "$@" >&2 && touch "$dir/complete"; } || return
	printf '%s\n' "$dir"
) 9>"$cache/lock"

needs() { command -v "$1" >/dev/null || { echo "there is no $1, which installs the tools" && return 77; }; }
from_conda() { needs micromamba && TMPDIR=$cache micromamba create -y -c conda-forge -p "$@"; }
from_npm() { needs npm && npm install --silent --no-audit --no-fund --ignore-scripts --prefix "$@"; }

python() {
	local dir failed=0
	dir=$(tools from_conda "${conda_tools[@]}") || return
	files '*.py' "${untyped[@]}" | xargs -0 "$dir/bin/ruff" check --no-cache --config scripts/lint/ruff.toml || failed=1
	files '*.py' "${untyped[@]}" "${tests[@]}" | xargs -0 "$dir/bin/mypy" --strict --python-version 3.10 --cache-dir "$dir/mypy-cache" || failed=1
	return $failed
}

# Checks the files on the standard input. The checker follows imports into untyped modules, so its findings there are dropped.
check_types() {
	{ xargs -0 "$1" --allowJs --checkJs --noEmit --strict --skipLibCheck --target es2023 --module nodenext --pretty false 2>&1 || true; } |
		awk -v untyped="$untyped_modules" '/^[^ ]/ { counts = $0 !~ untyped } counts { print; failed = 1 } END { exit failed }'
}

javascript() {
	local dir failed=0
	dir=$(tools from_npm "${npm_tools[@]}") || return
	files '*.js' '*.mjs' '*.cjs' | NODE_PATH=$dir/node_modules xargs -0 "$dir/node_modules/.bin/eslint" --config scripts/lint/eslint.config.cjs || failed=1
	files '*.js' '*.mjs' "${tests[@]}" | check_types "$dir/node_modules/.bin/tsc" || failed=1
	return $failed
}

# Lists the scripts, also those that only their shebang identifies.
shell_scripts() {
	local file
	files . "${unchecked_scripts[@]}" ":!$fragments" | while IFS= read -r -d '' file; do
		case ${file##*/} in
		*.sh) printf '%s\0' "$file" ;;
		*.*) ;;
		*) if head -n 1 -- "$file" | grep -qE '^#!.*[/ ](ba)?sh( |$)'; then printf '%s\0' "$file"; fi ;;
		esac
	done
}

shell() {
	local failed=0
	command -v shellcheck >/dev/null || { echo 'there is no shellcheck' && return 77; }
	shell_scripts | xargs -0 shellcheck --external-sources || failed=1
	files "$fragments*.sh" | xargs -0 shellcheck --shell bash --severity warning --exclude SC2034,SC2154 || failed=1
	return $failed
}

workflows() {
	local dir
	dir=$(tools from_conda actionlint=1.7.12) || return
	"$dir/bin/actionlint"
}

result=0
for language in python javascript shell workflows; do
	$language
	case $? in
	0) ;;
	77) ((result)) || result=77 ;;
	*) result=1 ;;
	esac
done
exit $result
