package main

import (
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"grapevine/api/apipb"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/testnet/report"
)

// Tables fit into 80 characters with any values, except for free texts.
func TestTablesFit(t *testing.T) {
	id, peerID := strings.Repeat("ab", 32), "12D3KooWQu2BKLSYmeTaZn7LCLzxDNvpRypyhyKNgUi12AKF7ocK"
	var members []*apipb.Member
	for range 3 {
		members = append(members, &apipb.Member{PeerId: peerID, State: "suspect", Neighbour: true, Height: 123456, Base: 1, Software: "grapevine/0.1.0", Addrs: []string{"/ip4/127.0.0.1/udp/22716/quic-v1"}})
	}
	var out strings.Builder
	if err := report.WriteAligned(&out, 80, columnsOf(members, &apipb.GetStatusResponse{Orderer: "another"}), members); err != nil || strings.Contains(out.String(), "CLOCK") || strings.Contains(out.String(), "orderer") {
		t.Errorf("of clocks that agree it says\n%s%v", &out, err)
	}
	members[1].ClockAhead = -int64(3 * time.Second)
	if err := report.WriteAligned(&out, 80, columnsOf(members, &apipb.GetStatusResponse{Orderer: "another"}), members); err != nil || !strings.Contains(out.String(), "3s behind") {
		t.Errorf("of a clock that is behind it says\n%s%v", &out, err)
	}
	members = members[:1]
	if err := report.WriteAligned(&out, 80, columnsOf(members, &apipb.GetStatusResponse{Orderer: peerID}), members); err != nil || !strings.Contains(out.String(), peerID+"  suspect, orderer") {
		t.Errorf("the orderer is not marked:\n%s", &out)
	}
	status := peerStatus{Peer: 199, Role: "orderer", State: "not ready", Height: 123456, TipID: id, Neighbours: 127, PoolTxs: 100000, Memory: 1 << 30, PID: 4194304, API: "127.0.0.1:28238"}
	if err := report.WriteAligned(&out, 80, peerColumns, []peerStatus{status}); err != nil {
		t.Fatal(err)
	}
	status.State = "down"
	var down strings.Builder
	if err := report.WriteAligned(&down, 80, peerColumns, []peerStatus{status}); err != nil || strings.Count(down.String(), "–") < 3 || strings.Contains(down.String(), "123456") {
		t.Errorf("of a peer that is down it says\n%s", &down)
	}
	statusTable(&out, &apipb.GetStatusResponse{PeerId: peerID, GenesisId: id, ChainId: strings.Repeat("x", 60), Orderer: peerID, TipId: id, Addrs: []string{"/ip4/192.168.100.100/udp/29701/quic-v1/p2p/" + peerID}})
	if address := "\n/ip4/192.168.100.100/udp/29701/quic-v1/p2p/" + peerID + "\n"; !strings.Contains(out.String(), address) {
		t.Errorf("no line of the status is an address for --bootstrap:\n%s", &out)
	}
	several := &apipb.GetStatusResponse{PeerId: peerID, GenesisId: id, TipId: id, Leader: peerID, OrdererThreshold: 3, Term: 123456, Orderers: []*apipb.Orderer{
		{PeerId: peerID, Reachable: true}, {PeerId: "a" + peerID[1:], State: "dead", Silent: int64(100 * time.Hour)},
		{PeerId: "b" + peerID[1:], State: "left"}, {PeerId: "c" + peerID[1:], State: "alive", Reachable: true, Behind: 123456789},
	}}
	statusTable(&out, several)
	for _, want := range []string{
		"\norderers\tno quorum: 2 of 4 take part, 3 needed; Raft, term 123456\n", peerID + "  leader\n", peerID[1:] + "  down 100h0m0s\n", peerID[1:] + "  stopped\n", peerID[1:] + "  123456789 behind\n",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("of several orderers the status does not say %q:\n%s", want, &out)
		}
	}
	members[0].PeerId = peerID
	if err := report.WriteAligned(&out, 80, columnsOf(members, several), members); err != nil || !strings.Contains(out.String(), peerID+"  suspect, leader") {
		t.Errorf("the leader is not marked:\n%s", &out)
	}
	blockTable(&out, &apipb.Block{Header: &apipb.Header{Id: id, Parent: id, TxRoot: id, Producer: id}, Fact: &apipb.Fact{Via: "catch-up", From: peerID, Latency: 123456789, Missing: 10000, Duplicates: 99.99, ShardsIn: 2000, ShardsFrom: 99, ShardsVain: 1023 << 10}})
	if strings.Count(out.String(), "\norderer\t12D3KooW") != 2 || strings.Contains(out.String(), "producer") {
		t.Errorf("status and block do not both name the orderer by its peer ID:\n%s", &out)
	}
	if !strings.Contains(out.String(), "2000 shards from 99 peers, 1023.0 KiB redundant") {
		t.Error("of a block it does not say what shards came")
	}
	for line := range strings.Lines(out.String()) {
		line = strings.ReplaceAll(strings.TrimSuffix(line, "\n"), "\t", "  ")
		if n := utf8.RuneCountInString(line); n > 80 && !strings.HasPrefix(line, "/ip4/") { // a line with only an address cannot be wrapped
			t.Errorf("%d characters: %s", n, line)
		}
	}
}

// The help of every command fits into 80 characters, except for examples.
func TestHelpFits(t *testing.T) {
	check := func(name, text string) {
		text, _, _ = strings.Cut(text, "\nExamples:")
		for line := range strings.Lines(text) {
			if n := utf8.RuneCountInString(strings.TrimSuffix(line, "\n")); n > 80 && strings.Contains(strings.TrimSpace(line), " ") { // a line with only an address cannot be wrapped
				t.Errorf("%s, %d characters: %s", name, n, line)
			}
		}
	}
	clitest.ForEachCommand(newRoot(), func(words []string, c *cobra.Command) {
		check(c.CommandPath(), c.Long)
		_, flags, _ := strings.Cut(c.UsageString(), "\nFlags:")
		check(c.CommandPath()+"'s flags", flags)
	})
	for _, topic := range []string{"settings", "exit-codes"} {
		c, _, err := newRoot().Find([]string{topic})
		if err != nil {
			t.Fatal(err)
		}
		check(topic, c.Long)
	}
}

// Times in tables have their zone.
func TestTimesNameTheirZone(t *testing.T) {
	const at = "2026-01-02T03:04:05.678912345Z"
	for zone, want := range map[*time.Location]string{
		time.UTC:                           "2026-01-02 03:04:05.678Z",
		time.FixedZone("IST", 5*3600+1800): "2026-01-02 08:34:05.678+05:30",
	} {
		if got := timeIn(zone, at, toMillisecond); got != want {
			t.Errorf("in %v it is %q, want %q", zone, got, want)
		}
	}
	var line strings.Builder
	if blockLine(&line, &apipb.Block{Header: &apipb.Header{Time: at}}); !strings.HasPrefix(line.String(), timeIn(time.Local, at, toMillisecond)+"  block") {
		t.Errorf("a block's line is %q", &line)
	}
}
