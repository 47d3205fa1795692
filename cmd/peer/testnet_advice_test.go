package main

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"grapevine/cmd/internal/cli"
	"grapevine/internal/p2p/emulation"
	"grapevine/internal/test/testkit"
	"grapevine/testnet/local"
)

// linksAfter returns a directory with the links of two peers, after commands with these flags.
func linksAfter(t *testing.T, commands ...string) emulation.Dir {
	t.Helper()
	dir := emulation.Dir(t.TempDir())
	p := local.Peer{Listen: []string{"/ip4/127.0.0.1/udp/1/quic-v1"}}
	for _, command := range commands {
		set := new(pflag.FlagSet)
		flags := addLinkFlags(set)
		testkit.NoError(t, set.Parse(strings.Fields(command)))
		testkit.NoError(t, flags.prepare(t.Context(), string(dir), &local.Network{Peers: []local.Peer{p, p}}))
	}
	return dir
}

func TestTimeOutOfAStartNamesOnlyPoorLinks(t *testing.T) {
	for flags, isNamed := range map[string]bool{
		"--latency 3s": true, "--bandwidth 9kbit": true, "--loss 50%": true, "--latency 50ms --bandwidth 20mbit --loss 1%": false, "": false,
	} {
		err := startError(string(linksAfter(t, flags)), context.DeadlineExceeded)
		if strings.Contains(err.Error(), "--bandwidth") != isNamed || cli.ExitCode(err) != cli.ExitTimeout {
			t.Errorf("%q: %v, with code %d", flags, err, cli.ExitCode(err))
		}
	}
}

func TestAdviceDuringACutIsToHeal(t *testing.T) {
	const cause = "2 of 4 orderers are reachable"
	const advice = "; if they run, peer check names the cause; otherwise replace them with peer chain recover"
	dir := linksAfter(t, "--latency 1ms")
	n := &network{Network: &local.Network{}, dir: string(dir)}

	var got strings.Builder
	n.printAdvice(&got, []peerStatus{{Reason: cause + advice}})
	testkit.Must(dir.Change(t.Context(), func(table *emulation.Table) { table.Cut([]int{1}) }))
	n.printAdvice(&got, []peerStatus{{Reason: cause + advice}})

	want := fmt.Sprintf("peer 0: %s\npeer 0: %s\n%s\n", cause+advice, cause, n.healHint())
	if got.String() != want {
		t.Errorf("got\n%swant\n%s", &got, want)
	}
}
