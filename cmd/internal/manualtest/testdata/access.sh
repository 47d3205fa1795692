# A running peer gets a list of writers, and then TLS and a token, which is revoked.
peer init --home alice --chain-id mynet
peer start --home alice --alone
ready alice

run docs/writers.md#a-running-network 1
WRITER=$(id --file writer.key)
follow docs/writers.md#a-running-network 2
follow docs/writers.md#a-running-network 3

run docs/access.md#securing-a-peer-with-tls 1
stop alice
peer start --home alice --alone --api-tls-cert api.crt --api-tls-key api.key
ready alice

status_code() {
	curl -s --cacert alice/api.crt -H "Authorization: Bearer $(cat billing.token)" -o /dev/null -w '%{http_code}' "https://${api[alice]}/v1/status"
}
[[ $(status_code) == 200 ]]
follow docs/access.md#tokens 1
[[ $(status_code) != 200 ]]
