#!/usr/bin/env bash
# scripts/soak.sh --companies: three companies set up a private chain as the manual describes, and use it with standard
# tools. A stranger with the genesis, the certificates and every address must read nothing and write nothing.
# Each of the four has a network namespace. GRAPEVINE_BIN names a directory with a built peer.
set -euo pipefail

fail() {
	printf 'scripts/soak.sh --companies: %s\n' "$1" >&2
	exit 1
}

if [[ ${1-} != --inside ]]; then
	cd "$(dirname "$0")/.."
	for program in ip unshare curl jq grpcurl prometheus promtool chromium openssl ssh-agent ssh-add ssh-keygen; do
		command -v "$program" >/dev/null || fail "install the program $program"
	done
	[[ $(id -u) == 0 ]] || fail 'only root can make the namespaces'
	[[ -n ${GRAPEVINE_BIN-} ]] || go build -o bin/ ./cmd/peer
	promtool check rules deploy/helm/grapevine/monitoring/alerts.yml
	work=$(mktemp -d /tmp/companies.XXXXXX) # short, for the agent's socket
	mkdir -p /run/netns
	# The outer namespace has only the bridge, and all processes end with it.
	env -i HOME="$work" PATH="${GRAPEVINE_BIN:-$PWD/bin}:$PATH" unshare --net --mount --pid --mount-proc --fork --kill-child \
		bash scripts/companies.sh --inside || fail "failed; the files and logs are in $work"
	exec rm -rf -- "$work"
fi

cd
companies=(alice bob carol)
declare -A ip=([alice]=192.0.2.1 [bob]=192.0.2.2 [carol]=192.0.2.3 [stranger]=192.0.2.9) id=() address=()
secret='the price is 42'

say() { printf '== %s\n' "$*"; }

# at MACHINE COMMAND… runs a command in the machine's namespace and directory.
at() { ip netns exec "$1" env --chdir "$HOME/$1" "${@:2}"; }

# prints PATTERN COMMAND… wants the command to succeed and to print the pattern, and refused wants it to fail with it.
prints() {
	local out
	out=$("${@:2}" 2>&1) && [[ $out =~ $1 ]] || fail "${*:2}: want success with \"$1\", got: $out"
}
refused() {
	local out
	! out=$("${@:2}" 2>&1) && [[ $out =~ $1 && $out != *"$secret"* ]] || fail "${*:2}: want a refusal with \"$1\", got: $out"
}

eventually() {
	local end=$((SECONDS + 120))
	until "$@" >last.txt 2>&1; do
		((SECONDS < end)) || fail "$* did not succeed: $(cat last.txt)"
		sleep 0.3
	done
}

machines() {
	local name
	mount -t tmpfs tmpfs /run/netns
	ip link add internet type bridge && ip link set internet up
	echo '127.0.0.1 localhost' >hosts
	for name in "${!ip[@]}"; do
		mkdir "$name" && ip netns add "$name"
		ip link add "$name" type veth peer name eth0 netns "$name"
		ip link set "$name" master internet up
		ip -n "$name" address add "${ip[$name]}/24" dev eth0
		ip -n "$name" link set eth0 up && ip -n "$name" link set lo up
		echo "${ip[$name]} $name.example.com" >>hosts
	done
	mount --bind hosts /etc/hosts
}

keys() {
	local name
	for name in "${companies[@]}"; do
		id[$name]=$(at "$name" peer key new --home home -o json | jq -r .peer_id)
		address[$name]=/dns/$name.example.com/udp/9701/quic-v1/p2p/${id[$name]}
		at "$name" openssl genpkey -algorithm ed25519 -out app.key
		at "$name" peer key show --file app.key -o json | jq -r .hex >>alice/writers.txt
	done
	ssh-keygen -q -t ed25519 -N '' -f alice/id_ed25519
	eval "$(ssh-agent -s -a "$HOME/agent")" >/dev/null
	ssh-add -q alice/id_ed25519 && rm alice/id_ed25519
}

network() {
	local name
	at alice peer init --home home --permissioned --orderer "${id[bob]},${id[carol]}" --writer-file writers.txt --administrator id_ed25519.pub
	for name in bob carol; do
		at "$name" peer init --home home --genesis ../alice/home/genesis.json --bootstrap "${address[alice]}"
	done
	for name in "${companies[@]}"; do
		at "$name" peer cert create --home home --host "$name.example.com"
		at "$name" peer token create --home home --name app --scope submit >"$name/app.token"
		at "$name" peer token create --home home --name prometheus --scope read >"$name/prometheus.token"
		at "$name" peer cert create --client billing
		cp "$name/billing.crt" "$name/home/api-clients.crt"
		cp "$name/home/api.crt" "$name.crt"
		cat >>"$name/home/config.toml" <<-END
			api = "0.0.0.0:9700"
			api_public = true
			api_tls_cert = "api.crt"
			api_tls_key = "api.key"
			api_client_ca = "api-clients.crt"
			api_client_scopes = ["billing=submit"]
		END
		at "$name" peer start --home home 2>"$name.log" &
	done
	for name in "${companies[@]}"; do eventually at "$name" peer health --ready; done
}

# client COMPANY COMMAND… runs a peer command of the company's application on another machine than its peer.
client() {
	ip netns exec "$([[ $1 == bob ]] && echo carol || echo bob)" peer "${@:2}" \
		--api "https://$1.example.com:9700" --tls-ca "$1.crt" --token-file "$1/app.token"
}

applications() {
	local name
	for name in "${companies[@]}"; do
		prints 'block [0-9]' client "$name" tx submit "$secret" --wait --key "$name/app.key"
		prints "${id[$name]}" at "$name" peer status # the local operator needs no flags
	done
	refused 'not_writer|not a writer' client alice tx submit 'with a token, but no writer' --key other.key
	refused 'token' at bob peer status --api https://alice.example.com:9700 --tls-ca ../alice.crt --token-file app.token
}

scraped() { at bob curl -sS http://127.0.0.1:9090/api/v1/targets | jq -e '[.data.activeTargets[].health] == ["up", "up"]'; }

tools() {
	local api=alice.example.com:9700 curl=(at bob curl -sS --fail-with-body --cacert ../alice.crt) grpcurl=(at bob grpcurl -cacert ../alice.crt) pid
	prints "${id[alice]}" "${curl[@]}" -H @<(echo "Authorization: Bearer $(cat alice/app.token)") "https://$api/v1/status"
	prints "${id[alice]}" "${curl[@]}" --cert ../alice/billing.crt --key ../alice/billing.key "https://$api/v1/status"
	refused 403 "${curl[@]}" -H @<(echo "Authorization: Bearer $(cat alice/prometheus.token)") --json '{}' "https://$api/v1/txs"
	service=$("${grpcurl[@]}" -cert ../alice/billing.crt -key ../alice/billing.key "$api" list | grep ^grapevine)
	# shellcheck disable=SC2016 # grpcurl expands it
	TOKEN=$(cat alice/app.token) prints "${id[alice]}" "${grpcurl[@]}" -expand-headers -H 'Authorization: Bearer ${TOKEN}' "$api" "$service/GetStatus"
	cat >prometheus.yml <<-END
		global: {scrape_interval: 2s}
		scrape_configs:
		- {job_name: token, scheme: https, static_configs: [{targets: ["$api"]}],
		  tls_config: {ca_file: alice.crt}, authorization: {credentials_file: alice/prometheus.token}}
		- {job_name: certificate, scheme: https, static_configs: [{targets: ["$api"]}],
		  tls_config: {ca_file: alice.crt, cert_file: alice/billing.crt, key_file: alice/billing.key}}
	END
	ip netns exec bob prometheus --config.file prometheus.yml --storage.tsdb.path tsdb --web.listen-address 127.0.0.1:9090 2>prometheus.log &
	pid=$!
	eventually scraped
	kill "$pid"
}

grown() { (($(wc -l <acknowledged) > $1)); }
serves() { at bob curl -sS --cacert "../$1" https://alice.example.com:9700/healthz; }

# The load keeps its connection, so new connections are made beside it.
certificate() {
	local load probes
	peer cert create --out next --host alice.example.com >/dev/null
	cat next.crt >>alice.crt
	: >acknowledged
	ip netns exec bob peer tx load --rate 20 --duration 1h --key alice/app.key --acknowledged acknowledged -o json \
		--api https://alice.example.com:9700 --tls-ca alice.crt --token-file alice/app.token >load.json &
	load=$!
	while [[ ! -e replaced ]]; do serves alice.crt >/dev/null; sleep 0.1; done &
	probes=$!
	eventually grown 20
	cp next.crt alice/home/api.crt
	sleep 2 # for which the certificate does not match the key
	cp next.key alice/home/api.key
	eventually serves next.crt
	eventually grown $(($(wc -l <acknowledged) + 20))
	touch replaced
	wait "$probes" || fail 'a new connection failed'
	kill "$load" # it prints its result
	wait "$load" || [[ $? == 143 ]]
	jq -c -e 'select(.accepted > 40 and .refused + .failed + .retried == 0)' load.json || fail "requests of the load failed: $(cat load.json)"
	eventually client carol tx check acknowledged
}

administrator() {
	prints 'block [0-9]' at alice peer chain propose --remove-writer "$(peer key show --file alice/app.key)" --key id_ed25519.pub --submit
	refused 'not_writer|not a writer' client alice tx submit 'after the removal' --key alice/app.key
}

stranger_at_api() {
	local api=$1.example.com:9700 path curl=(at stranger curl -sS --fail-with-body --cacert "../$1.crt")
	for path in v1/status v1/blocks/1 v1/members metrics debug/pprof/ debug/pprof/heap debug/pprof/cmdline debug/pprof/profile; do
		refused 401 "${curl[@]}" "https://$api/$path"
		refused 'requires TLS' "${curl[@]}" "http://$api/$path"
	done
	for path in v1/txs v1/events "$service/"{GetStatus,SubmitTxs,PruneLedger}; do refused 401 "${curl[@]}" --json '{}' "https://$api/$path"; done
	refused 401 "${curl[@]}" -H 'Host: localhost:9700' -H 'X-Forwarded-For: 127.0.0.1' "https://$api/v1/status"
	refused '401|alert' "${curl[@]}" --cert billing.crt --key billing.key "https://$api/v1/status"
	for path in {http,https}"://$api/"{healthz,readyz}; do prints '^(ok|ready)$' "${curl[@]}" "$path"; done
	refused Unauthenticated at stranger grpcurl -cacert "../$1.crt" "$api" list
	refused token at stranger peer tx submit 'from the stranger' --api "https://$api" --tls-ca "../$1.crt"
}

stranger_at_page() {
	local pin
	pin=$(openssl x509 -in bob.crt -pubkey -noout | openssl pkey -pubin -outform der | openssl dgst -sha256 -binary | base64)
	at stranger chromium --headless --no-sandbox --disable-gpu --ignore-certificate-errors-spki-list="$pin" --virtual-time-budget=5000 \
		--dump-dom https://bob.example.com:9700/ >page.html 2>chromium.log
	grep -q 'This needs a token with the scope read' page.html || fail 'the page does not ask for a token'
	! grep -E '12D3KooW|192\.0\.2\.' page.html || fail 'the page shows a peer to the stranger'
}

turned_away() { [[ $(at stranger peer status -o json 2>&1) == *'closed by the peer before its Hello'* ]]; }

stranger_at_port() {
	local name all=''
	for name in "${companies[@]}"; do all+=,${address[$name]},/ip4/${ip[$name]}/tcp/9701/p2p/${id[$name]}; done
	at stranger peer init --home home --genesis ../alice/home/genesis.json --bootstrap "${all#,}" >/dev/null
	at stranger peer start --home home 2>stranger.log &
	eventually at stranger peer health
	eventually turned_away
	# Even a writer's key is of no use without a peer that is admitted.
	refused 'do not admit' at stranger peer tx submit 'from the stranger' --key ../bob/app.key
	at stranger peer status -o json >stranger.json
	jq -e '.height | tonumber == 0' stranger.json || fail 'the stranger has blocks'
	! grep -r -a -l -F "$secret" stranger || fail 'the stranger has a payload'
	for name in "${companies[@]}"; do
		grep -r -a -q -F "$secret" "$name/home/ledger" || fail "the search finds no payload at $name"
		! grep -r -a -l -F 'from the stranger' "$name" || fail "$name has the stranger's transaction"
	done
	# Only the list kept it out.
	at alice peer chain propose --admit "$(peer key show --home stranger/home)" --key id_ed25519.pub --submit
	eventually grep -r -a -q -F "$secret" stranger/home/ledger
}

say 'setting up three companies'
machines
keys
network >setup.txt
say 'applications with tokens, and keys of OpenSSL'
applications
say 'curl, grpcurl and Prometheus'
tools
say 'replacing a certificate under load'
certificate
say 'removing a writer through ssh-agent'
administrator
say "the stranger at the API, the page and the peers' port"
at stranger peer cert create --client billing >/dev/null # a name that has a scope
for company in "${companies[@]}"; do stranger_at_api "$company"; done
stranger_at_page
stranger_at_port
! grep -l -F -f <(cat ./*/*.token) ./*.log || fail 'a log has a token'
say 'all is as it should be'
