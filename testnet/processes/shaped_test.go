package processes

import (
	"flag"
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"grapevine/testnet/local"
	"grapevine/testnet/scenario"
)

var shapedPeer = flag.String("shaped.peer", "", "path of the peer program; scripts/soak.sh --shaped sets it, in a new network namespace")

const (
	shapedPeers    = 7
	shapedRate     = 20e6 // bits a second: two cores can fill seven such links
	shapedBasePort = 20000
)

// This measurement confirms the simulators with real sockets, disks and queues of the kernel. The links have no delay.
func TestSoakShapedLinks(t *testing.T) {
	if *shapedPeer == "" {
		t.Skip("a measurement: run scripts/soak.sh --shaped")
	}
	shapeLoopback(t)

	for _, c := range []struct {
		name    string
		share   float64
		origins []int
	}{
		{"half of the links", 0.5, nil},
		{"a quarter through one member", 0.25, []int{shapedPeers - 1}},
	} {
		t.Run(c.name, func(t *testing.T) {
			plan := planned(t, func(s *scenario.Scenario) {
				s.Peers, s.Orderers, s.Ordering = shapedPeers, 4, "bft"
				s.Load.TxSize = 4000
				s.Load.TxRate = c.share * shapedRate / 8 / float64(s.Load.TxSize)
				s.Load.TxPeers = c.origins
				s.Load.Blocks, s.Load.Every = 40, second
			})
			cfg := local.Config{Dir: filepath.Join(t.TempDir(), "net"), Binary: *shapedPeer, BasePort: shapedBasePort, Patience: hang}
			o, err := Run(t.Context(), cfg, plan, scenario.Grapevine, nil)
			if err != nil {
				t.Fatal(err)
			}

			row := o.Row()
			t.Logf("p50 %.0f ms, p99 %.0f ms, %.2f copies, %d new leaders", row.Txs.AllP50, row.Txs.AllP99, row.Txs.Copies, row.LeaderChanges)
			if len(o.LostTxs)+o.Backlog+row.Txs.Refused+row.Txs.Reordered > 0 {
				t.Errorf("%+v, and lost %v", *row.Txs, o.LostTxs)
			}
		})
	}
	t.Log(runLine(t, "tc -statistics class show dev lo"))
}

// shapeLoopback gives each peer's port an uplink and a downlink of shapedRate. The APIs stay unlimited.
func shapeLoopback(t *testing.T) {
	interfaces, err := net.Interfaces()
	isUp := func(i net.Interface) bool { return i.Flags&net.FlagUp != 0 }
	if err != nil || slices.ContainsFunc(interfaces, isUp) {
		t.Fatalf("this is no new network namespace: %v, %v", interfaces, err)
	}

	// A packet passes the queues of lo as it leaves, and those of the device downlinks as it arrives.
	runLine(t, "ip link set lo mtu 1500 up")
	runLine(t, "ip link add name downlinks up type ifb")
	runLine(t, "tc qdisc add dev lo ingress")
	runLine(t, "tc filter add dev lo parent ffff: u32 match u32 0 0 action mirred egress redirect dev downlinks")

	const queueBytes = int(shapedRate / 8 / 10) // 100 ms
	for device, field := range map[string]string{"lo": "sport", "downlinks": "dport"} {
		runLine(t, "tc qdisc add dev %s root handle 1: htb", device)
		for i := range shapedPeers {
			class, port := i+1, shapedBasePort+2*i+1
			runLine(t, "tc class add dev %s parent 1: classid 1:%d htb rate %d burst 16k cburst 16k", device, class, int(shapedRate))
			runLine(t, "tc qdisc add dev %s parent 1:%d bfifo limit %d", device, class, queueBytes)
			runLine(t, "tc filter add dev %s parent 1: protocol ip u32 match ip %s %d 0xffff flowid 1:%d", device, field, port, class)
		}
	}
}

func runLine(t *testing.T, format string, args ...any) string {
	t.Helper()
	words := strings.Fields(fmt.Sprintf(format, args...))
	out, err := exec.Command(words[0], words[1:]...).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %v: %s", words, err, out)
	}
	return string(out)
}
