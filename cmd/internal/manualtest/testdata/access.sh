# A peer with a list of writers gets tags, and then TLS and a token.
peer key new --file other.key >/dev/null
id --file other.key >writers.txt
# The block prints the ID of shop.key, and then uses it. Any writer serves here.
peer key new --file first.key >/dev/null
SHOP=$(id --file first.key)
run docs/writers.md#a-new-network 1
peer start --home alice --alone
ready alice
peer tx submit listed --key first.key --wait
if peer tx submit unlisted --key shop.key; then exit 1; fi

run docs/tags.md#tags 1
[[ $(peer members --tag zone=eu-1) == *"$(id --home alice | tail -c 9)"* ]]

stop alice
run docs/access.md#securing-a-peer-with-tls 1
sed -n '/^api = /,/^```$/{/^```/!p}' "$ROOT/docs/access.md" >>alice/config.toml
peer start --home alice --alone
cp alice/api.crt .
run docs/access.md#securing-a-peer-with-tls 2
[[ $(curl -s --cacert api.crt -o /dev/null -w '%{http_code}' "https://${api[alice]}/v1/status") == 401 ]]
