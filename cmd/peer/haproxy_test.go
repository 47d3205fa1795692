package main

import (
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/test/testkit"
	"grapevine/testnet/local"
)

// haproxyConfig has the addresses of the API, of the statistics, and of two peers.
const haproxyConfig = `defaults
	mode http
	timeout connect 1m
	timeout client 1m
	timeout server 1m
	timeout check 1m
listen api
	bind %s
	option httpchk GET /readyz
	server peer-0 %[3]s check inter 200ms
	server peer-1 %[4]s check inter 200ms
listen statistics
	bind %[2]s
	stats uri /
`

// isCheckedAs reports whether HAProxy's statistics show a server in a state, and with that result of its last check.
func isCheckedAs(statistics, server, state, check string) bool {
	res, err := http.Get("http://" + statistics + "/;csv")
	if err != nil {
		return false
	}
	defer res.Body.Close()

	table, _ := io.ReadAll(res.Body)
	for row := range strings.Lines(string(table)) {
		if strings.HasPrefix(row, "api,"+server+",") {
			return strings.Contains(row, ","+state+",") && strings.Contains(row, check)
		}
	}
	return false
}

func TestLargeHAProxyTakesAStoppedPeerOutAndBackIn(t *testing.T) {
	dir := t.TempDir()
	haproxy := tool(t, "haproxy", "-db", "-f", filepath.Join(dir, "haproxy.cfg"))
	n := newTestnet(t, 3)
	peers := testkit.Must(local.Open(n.dir)).Peers

	ports := testkit.Must(local.FreePorts(2))
	api, statistics := fmt.Sprint("127.0.0.1:", ports[0]), fmt.Sprint("127.0.0.1:", ports[1])
	clitest.Write(t, fmt.Sprintf(haproxyConfig, api, statistics, peers[0].API, peers[1].API), dir, "haproxy.cfg")
	testkit.NoError(t, haproxy.Start())
	t.Cleanup(func() { haproxy.Wait() })

	await := func(server, state, check string) {
		t.Helper()
		clitest.Eventually(t, func() bool { return isCheckedAs(statistics, server, state, check) }, "%s is not %s with %s", server, state, check)
	}
	await("peer-0", "UP", "L7OK")
	await("peer-1", "UP", "L7OK")

	n.prints(t, "stop 1")
	await("peer-1", "DOWN", "L4CON")
	peer(t, "tx", "submit", "through HAProxy", "--wait", "--api", api, "--key", filepath.Join(n.dir, "client.key")).Want(t, cli.ExitOK)

	n.prints(t, "start 1 --timeout="+hang.String())
	await("peer-1", "UP", "L7OK")
}
