package address

import (
	"os"
	"os/exec"
	"slices"
	"testing"
)

// The test runs itself again in a network namespace with these interfaces.
const interfaces = `
add() { ip link add $1 up type bridge && ip addr add $2/24 dev $1; }
add docker0 10.0.0.1 && add other 10.0.1.1 && add uplink 10.0.2.1 && add vpn 10.0.3.1 && ip route add default via 10.0.2.9`

func TestRoutesRankTheMachinesAddresses(t *testing.T) {
	if os.Getenv("IN_NAMESPACE") == "" {
		if exec.Command("unshare", "--net", "sh", "-c", interfaces).Run() != nil {
			t.Skip("needs root, and the programs unshare and ip")
		}
		again := interfaces + ` && IN_NAMESPACE=1 "$0" -test.run ` + t.Name()
		if out, err := exec.Command("unshare", "--net", "sh", "-c", again, os.Args[0]).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		return
	}

	got := ThisMachine([]string{"/ip4/10.0.3.7/tcp/1/p2p/ID"}).Rank([]string{
		"/ip4/10.0.0.1/tcp/1", "/ip4/10.0.1.1/tcp/1", "/ip4/10.0.2.1/tcp/1", "/ip4/10.0.3.1/tcp/1",
	})
	want := []string{"/ip4/10.0.3.1/tcp/1", "/ip4/10.0.2.1/tcp/1", "/ip4/10.0.1.1/tcp/1", "/ip4/10.0.0.1/tcp/1"}
	if !slices.Equal(got, want) {
		t.Errorf("the order is %q, want %q", got, want)
	}
}
