#!/bin/sh
# The service grapevine-agent runs this as root. It runs the operator's script that adds the key, unless the peer's user may have written that.
set -eu
etc=/etc/grapevine script=/etc/grapevine/add-key

if [ ! -e "$script" ]; then
	echo "there is no $script, so the agent starts without a key"
	exit
fi

# The peer's group may create files in the directory. The sticky bit keeps it from replacing those of root.
unsafe=$(
	find "$script" -prune ! -user root
	find -L "$etc" "$script" -prune ! \( -type d -perm -1000 \) \( -user grapevine -o -group grapevine -perm -g=w -o -perm -o=w \)
)
if [ -n "$unsafe" ]; then
	echo "$script is not run, since others than root can change it. Read it, and then run: chmod +t $etc; chown root $script; chmod go-w $script" >&2
	exit 1
fi
exec "$script"
