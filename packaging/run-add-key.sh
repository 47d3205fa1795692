#!/bin/sh
# The service grapevine-agent runs this as root. It runs the operator's script that adds the key, unless the peer's user may have written that.
set -eu
etc=/etc/grapevine script=/etc/grapevine/add-key

# The peer's group may create files in the directory. The sticky bit keeps it from replacing those of root.
chmod +t "$etc"

# In a sticky directory, fs.protected_regular lets not even root write to another user's file.
if [ -n "$(find "$etc" -maxdepth 1 -name config.toml -type f -links 1 -user grapevine -group grapevine)" ]; then
	chown -h root "$etc/config.toml"
	[ -L "$etc/config.toml" ] || chmod g+rw "$etc/config.toml"
fi

if [ ! -e "$script" ]; then
	echo "there is no $script, so the agent starts without a key"
	exit
fi

unsafe=$(
	find "$script" -prune ! -user root
	find -L "$etc" "$script" -prune ! \( -type d -perm -1000 \) \( -user grapevine -o -group grapevine -perm -g=w -o -perm -o=w \)
)
if [ -n "$unsafe" ]; then
	echo "$script is not run, since others than root can change it. Read it, and then run: chown root $script; chmod go-w $script" >&2
	exit 1
fi
exec "$script"
