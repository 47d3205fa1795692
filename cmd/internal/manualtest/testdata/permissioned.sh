# Five organisations set up a private network, and admit a sixth.
HOST=127.0.0.1 members=(alice bob carol dave erin)
for ORG in "${members[@]}"; do
	run docs/network.md#2-everybody-creates-keys 1
	printf -v "${ORG^^}" %s "$(id --home "$ORG")"
	echo "$(id --file "$ORG-writer.key") # $ORG" >>writers.txt
done
for ORG in alice bob carol; do id --file "$ORG-administrator.key"; done >administrators.txt
ORDERERS=$(address alice),$(address bob),$(address carol),$(address dave)
run docs/network.md#3-alice-defines-the-network 1
cp alice/genesis.json .
for ORG in "${members[@]:1}"; do
	run docs/network.md#4-the-others-join 1
done
for ORG in "${members[@]}"; do
	run docs/network.md#5-everybody-secures-the-api-and-starts 1
done
ready "${members[@]}"
observe docs/network.md#5-everybody-secures-the-api-and-starts 2
ORG=alice
run docs/check.md#running-the-check 1
run docs/network.md#6-clients-submit 1

identities frank
run docs/rules.md#with-several-administrators 1
for ORG in bob carol; do
	run docs/rules.md#with-several-administrators 2
done
run docs/rules.md#with-several-administrators 3
join frank
ready frank

cp alice/api.crt . && cp alice.token billing.token
run docs/access.md#securing-a-peer-with-tls 2
[[ $(curl -s --cacert api.crt -o /dev/null -w '%{http_code}' "https://${api[alice]}/v1/status") == 401 ]]
