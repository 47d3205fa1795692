package main

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/home/founders"
)

// outputOf runs a command that must succeed, and decodes its output.
func outputOf[T any](t *testing.T, args ...string) (out T) {
	t.Helper()
	r := peer(t, append(args, "-o", "json")...).Want(t, cli.ExitOK)
	if err := json.Unmarshal([]byte(r.Out), &out); err != nil {
		t.Fatalf("peer %q printed %q: %v", args, r.Out, err)
	}
	return out
}

func TestProvisionedNetworkGrows(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "mynet")
	four := outputOf[provisionedNetwork](t, "provision", "network", dir, "--permissioned")
	if !slices.Equal(four.Orderers, []int{0, 1, 2, 3}) || four.OrdererThreshold != 3 || four.AdministratorKey != dir+"-administrator.key" {
		t.Fatalf("the new network is %+v", four)
	}
	peer(t, "provision", "network", dir, "-n", "5").Want(t, cli.ExitOK, "stays as it is", "does not admit peer 4", "peer chain propose --admit")
	five := outputOf[provisionedNetwork](t, "provision", "network", dir, "-n", "5")
	if five.GenesisID != four.GenesisID || len(five.PeerIDs) != 5 || !slices.Equal(five.PeerIDs[:4], four.PeerIDs) {
		t.Errorf("the network %+v has grown to %+v", four, five)
	}
	if shown := outputOf[keyResult](t, "key", "show", "--file", provisionedKey(dir, 4)); shown.PeerID != five.PeerIDs[4] {
		t.Errorf("the key of peer 4 has the ID %s, want %s", shown.PeerID, five.PeerIDs[4])
	}
	joiners := outputOf[provisionedNetwork](t, "provision", "network", dir+"-joiners", "-n", "2", "--genesis", filepath.Join(dir, genesisFile))
	if joiners.GenesisID != four.GenesisID || len(joiners.Orderers) > 0 || joiners.AdministratorKey != "" {
		t.Errorf("the peers that join are %+v", joiners)
	}
	if small := outputOf[provisionedNetwork](t, "provision", "network", dir+"-small", "-n", "3"); !slices.Equal(small.Orderers, []int{0}) {
		t.Errorf("of three peers %v order, want the first", small.Orderers)
	}
	peer(t, "provision", "network", dir, "--genesis", filepath.Join(dir+"-small", genesisFile)).Want(t, cli.ExitRefused, "another network")
}

func TestWrongProvisioningWritesNothing(t *testing.T) {
	parent := t.TempDir()
	for text, args := range map[string][]string{
		"at most 2":         {"-n", "2", "--orderers", "3"},
		"with one orderer":  {"-n", "2", "--orderer-threshold", "2"},
		"want 3 to 4":       {"--orderer-threshold", "1"},
		"so leave them out": {"--genesis", "x", "--permissioned"},
	} {
		peer(t, append([]string{"provision", "network", filepath.Join(parent, "mynet")}, args...)...).Want(t, cli.ExitUsage, text)
	}
	if left, err := os.ReadDir(parent); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

func TestProvisionedHomeIsOfOnePeer(t *testing.T) {
	dir, home := filepath.Join(t.TempDir(), "mynet"), t.TempDir()
	network := outputOf[provisionedNetwork](t, "provision", "network", dir)
	args := func(index, host string) []string {
		return []string{"provision", "home", dir, "--home", home, "--index", index, "--host", host}
	}
	clitest.Write(t, "half a key", home, "."+keyFile+"-123")
	if made := outputOf[provisionedHome](t, args("1", "old-{index}")...); !made.Created || made.PeerID != network.PeerIDs[1] {
		t.Fatalf("the new home is %+v", made)
	}
	clitest.Write(t, `keep = "30d"`, home, configFile)
	if again := outputOf[provisionedHome](t, args("1", "p-{index}.test")...); again.Created {
		t.Error("the home is created again")
	}
	config := clitest.Read(t, home, configFile)
	for _, want := range []string{`keep = "30d"`, `advertise = ["/dns/p-1.test/udp/9701/quic-v1"`, "/dns/p-3.test/udp/9701/quic-v1/p2p/" + network.PeerIDs[3]} {
		if !strings.Contains(config, want) {
			t.Errorf("the settings lack %s:\n%s", want, config)
		}
	}
	if l, err := net.Listen("tcp6", "[::1]:0"); err == nil { // this machine has IPv6
		if l.Close(); !strings.Contains(config, `"/ip4/0.0.0.0/tcp/9701", "/ip6/::/udp/9701/quic-v1"`) {
			t.Errorf("the peer does not listen on both families:\n%s", config)
		}
	}
	peer(t, args("2", "p-{index}")...).Want(t, cli.ExitRefused, network.PeerIDs[1], "an empty one")
	peer(t, args("4", "p-{index}")...).Want(t, cli.ExitNotFound, "peer 4 has no key", "--peers 5")
	peer(t, args("1", "p")...).Want(t, cli.ExitUsage, "{index}")
	peer(t, args("1", "p/{index}")...).Want(t, cli.ExitUsage, "--host p/{index}")
	peer(t, args("1", "p-{index}:9701")...).Want(t, cli.ExitUsage, "without a scheme or a port")

	// The orderer waits for all founders, unless the operator knows whether the chain exists.
	for chain, want := range map[string]string{"auto": "at 3 of the peers", "existing": "the chain exists", "new": "<nil>"} {
		peer(t, append(args("1", "p-{index}"), "--chain", chain)...).Want(t, cli.ExitOK)
		gate, err := founders.Load(home, network.PeerIDs[1])
		if got := fmt.Sprint(gate.Wait(0, func() map[string]uint64 { return nil })); err != nil || !strings.Contains(got, want) {
			t.Errorf("with --chain %s the orderer waits because %s, want %q: %v", chain, got, want, err)
		}
	}

	// A home without a genesis is completed, and the orderer's lock stays.
	clitest.Write(t, "what was signed", home, lockFile)
	if err := os.Remove(filepath.Join(home, genesisFile)); err != nil {
		t.Fatal(err)
	}
	if completed := outputOf[provisionedHome](t, args("1", "p-{index}")...); !completed.Created || clitest.Read(t, home, lockFile) != "what was signed" {
		t.Errorf("the completed home is %+v, with the lock %q", completed, clitest.Read(t, home, lockFile))
	}
	other := dir + "-other"
	outputOf[provisionedNetwork](t, "provision", "network", other)
	clitest.Write(t, clitest.Read(t, other, genesisFile), dir, genesisFile)
	peer(t, args("1", "p-{index}")...).Want(t, cli.ExitRefused, "has the genesis "+network.GenesisID)
}

// The command does not succeed with --permissioned if the genesis that it keeps lets every peer connect.
func TestProvisionedOpenNetworkIsNotCalledPermissioned(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "net")
	peer(t, "provision", "network", dir, "-n", "1").Want(t, cli.ExitOK)
	peer(t, "provision", "network", dir, "-n", "1", "--permissioned").Want(t, cli.ExitRefused, "open network")
}

// The command says so if it makes a key in the directory of an existing network, since the file may have been lost.
func TestProvisioningNamesANewKey(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "net")
	peer(t, "provision", "network", dir).Want(t, cli.ExitOK)
	if err := os.Remove(provisionedKey(dir, 1)); err != nil {
		t.Fatal(err)
	}
	peer(t, "provision", "network", dir).Want(t, cli.ExitOK, "peer-1.key did not exist")
}
