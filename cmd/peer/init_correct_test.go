package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/block/sig"
	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/genesis"
	"grapevine/internal/admin/newhome"
	"grapevine/internal/files/homefile"
	"grapevine/internal/home/witness"
	"grapevine/internal/test/testkit"
)

const someAddress = "/ip4/127.0.0.1/tcp/1/p2p/"

func TestSlipsInANewNetworkAreNamed(t *testing.T) {
	dir := t.TempDir()
	bob := genesis.PeerID(sig.Generate().Public())
	writer := genesis.PeerID(sig.Generate().Public())
	command := "init --home alice --permissioned --writer " + writer + " --bootstrap " + someAddress + bob + " --orderer "

	peerIn(t, dir, command+writer).Want(t, cli.ExitOK, writer+" is both an orderer and a writer", bob+" is not admitted")
	r := peerIn(t, dir, command+bob).Want(t, cli.ExitOK, "is replaced")
	if strings.Contains(r.Err, "warning") {
		t.Errorf("the corrected command warns: %s", r.Err)
	}
	if newhome.FindUnused(filepath.Join(dir, "alice")) == nil || !homefile.Exists(filepath.Join(dir, "alice"), lockFile) {
		t.Error("the home has no lock of its new network")
	}

	peerIn(t, dir, command+bob).Want(t, cli.ExitRefused, "nothing was changed")
	testkit.NoError(t, os.Remove(filepath.Join(dir, "alice-administrator.key")))
	peerIn(t, dir, command+bob).Want(t, cli.ExitRefused, "--administrator")
}

func TestCorrectedInitKeepsIdentityAndSettings(t *testing.T) {
	dir := t.TempDir()
	bob := filepath.Join(dir, "bob")
	alice := inited(t, "--home", filepath.Join(dir, "alice"))
	id := newKey(t, bob)
	peerIn(t, dir, "init --home bob --bootstrap "+someAddress+alice.PeerID).Want(t, cli.ExitOK, "add --genesis")

	const join = "init --home bob --genesis alice/genesis.json --mode "
	printed(t, peerIn(t, dir, join+"pull").Want(t, cli.ExitOK, "settings: bootstrap"), id, alice.GenesisID)
	config := clitest.Read(t, bob, configFile)
	wantTexts(t, config, alice.PeerID, `mode = "pull"`)

	peerIn(t, dir, "init --home bob").Want(t, cli.ExitRefused, "nothing was changed")
	clitest.Write(t, config+"# a note\n", bob, configFile)
	peerIn(t, dir, join+"push").Want(t, cli.ExitRefused, "has been edited")
	if homefile.Exists(bob, lockFile) || clitest.Read(t, bob, genesisFile) != clitest.Read(t, alice.Home, genesisFile) {
		t.Error("the home has files of its first network")
	}
}

func TestInitNeverReplacesAUsedHome(t *testing.T) {
	testkit.Slow(t)
	n := started(t)
	n.commitOne(t, filepath.Join(t.TempDir(), "key"))
	n.stop(t)
	peer(t, "init", "--home", n.home, "--chain-id", "other").Want(t, cli.ExitRefused, "nothing was changed", "--key")

	// Only the lock shows that this copy has been used.
	rest := t.TempDir()
	for _, name := range []string{keyFile, configFile, genesisFile, lockFile} {
		testkit.NoError(t, os.Rename(filepath.Join(n.home, name), filepath.Join(rest, name)))
	}
	key := testkit.Must(sig.LoadKey(filepath.Join(rest, keyFile)))
	testkit.NoError(t, witness.Write(rest, key.Public()))
	peer(t, "init", "--home", rest, "--fixed-rules").Want(t, cli.ExitRefused, "nothing was changed")
}

func TestCorrectedInitWarnsOfLostRules(t *testing.T) {
	dir := t.TempDir()
	bob := genesis.PeerID(sig.Generate().Public())
	peerIn(t, dir, "init --home alice --chain-id trde --permissioned --writer "+bob+" --orderer "+bob).Want(t, cli.ExitOK)
	peerIn(t, dir, "init --home alice --chain-id trade").Want(t, cli.ExitOK, "admits every peer", "lets every key write", "only one orderer")
}

func TestEmptyItemInAListOfKeysIsNamed(t *testing.T) {
	dir := t.TempDir()
	bob := genesis.PeerID(sig.Generate().Public())
	peerIn(t, dir, "init --home alice --orderer "+bob+",").Want(t, cli.ExitOK, "--orderer has an empty item")
	peerIn(t, dir, "chain recover --add-orderer ,").Want(t, cli.ExitUsage, "--add-orderer is empty")
}
