package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/block/sig"
	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/genesis"
	"grapevine/internal/files/dirglob"
	"grapevine/internal/home/witness"
)

// inited makes a home and returns the output of peer init.
func inited(t *testing.T, args ...string) initResult {
	t.Helper()
	r := peer(t, append([]string{"init", "-o", "json"}, args...)...).Want(t, cli.ExitOK)
	var c initResult
	if err := json.Unmarshal([]byte(r.Out), &c); err != nil {
		t.Fatalf("init printed %q: %v", r.Out, err)
	}
	return c
}

func TestInit(t *testing.T) {
	dir := t.TempDir()
	alice, bob := filepath.Join(dir, "alice"), filepath.Join(dir, "bob")
	a := inited(t, "--home", alice, "--chain-id", "garden")
	if !a.Orderer || a.ChainID != "garden" || !strings.HasPrefix(a.PeerID, "12D3KooW") {
		t.Errorf("a new network's first peer is %+v: want its orderer", a)
	}
	b := inited(t, "--home", bob, "--genesis", filepath.Join(alice, genesisFile), "--mode", "pull", "--listen", "/ip4/127.0.0.1/tcp/1,/ip4/127.0.0.1/tcp/2")
	if b.Orderer || b.GenesisID != a.GenesisID || b.PeerID == a.PeerID {
		t.Errorf("a peer that joins is %+v, the first is %+v", b, a)
	}
	if clitest.Read(t, alice, genesisFile) != clitest.Read(t, bob, genesisFile) {
		t.Error("the genesis was not copied byte for byte")
	}
	if config := clitest.Read(t, bob, configFile); !strings.Contains(config, "\nmode = \"pull\"\n") || !strings.Contains(config, "\nlisten = [\"/ip4/127.0.0.1/tcp/1\", \"/ip4/127.0.0.1/tcp/2\"]\n") || !strings.Contains(config, "\n#fanout = 0\n") {
		t.Errorf("the flags are not in config.toml:\n%s", config)
	}
	for home, want := range map[string]string{
		alice: "config.toml genesis.json identity.key never-voted orderer.lock",
		bob:   "config.toml genesis.json identity.key never-voted",
	} {
		entries, err := os.ReadDir(home)
		var names []string
		for _, e := range entries {
			names = append(names, e.Name())
		}
		if got := strings.Join(names, " "); err != nil || got != want {
			t.Errorf("%s has %q, %v: want %q", home, got, err, want)
		}
	}
	if info, err := os.Stat(filepath.Join(alice, keyFile)); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the key has mode %v, %v: want 0600", info.Mode(), err)
	}
}

func TestInitTakesAnIdentity(t *testing.T) {
	dir := t.TempDir()
	a := inited(t, "--home", filepath.Join(dir, "alice"))
	b := inited(t, "--home", filepath.Join(dir, "again"), "--key", filepath.Join(dir, "alice", keyFile))
	if a.PeerID != b.PeerID || clitest.Read(t, dir, "alice", keyFile) != clitest.Read(t, dir, "again", keyFile) {
		t.Errorf("with alice's key it is %+v, alice is %+v", b, a)
	}
	none := filepath.Join(dir, "none.key")
	peer(t, "init", "--home", filepath.Join(dir, "x"), "--key", none).Want(t, cli.ExitNotFound, none)
}

// Only a key that was generated for its home has a witness.
func TestOnlyANewKeyHasAWitness(t *testing.T) {
	dir := t.TempDir()
	at := func(names ...string) string { return filepath.Join(append([]string{dir}, names...)...) }
	move := func(from, to string) {
		if err := os.Rename(from, to); err != nil {
			t.Fatal(err)
		}
	}
	inited(t, "--home", at("new"))
	inited(t, "--home", at("copied"), "--key", at("new", keyFile))
	for _, home := range []string{"founder", "returned", "replaced", "other"} {
		newKey(t, at(home))
	}
	inited(t, "--home", at("founder"))
	move(at("returned", keyFile), at("away.key"))
	inited(t, "--home", at("returned"), "--key", at("away.key"))
	move(at("other", keyFile), at("replaced", keyFile))
	inited(t, "--home", at("replaced"))
	for home, want := range map[string]bool{"new": true, "founder": true, "copied": false, "returned": false, "replaced": false} {
		key, err := sig.LoadKey(at(home, keyFile))
		if err != nil {
			t.Fatal(err)
		}
		if got, err := witness.Exists(at(home), key.Public()); got != want || err != nil {
			t.Errorf("the home %q has a witness: %t, %v", home, got, err)
		}
	}
}

// The command cannot know whether an orderer's key from elsewhere has signed blocks.
func TestInitWarnsOfTheLockOfAnOldKey(t *testing.T) {
	dir := t.TempDir()
	at := func(names ...string) string { return filepath.Join(append([]string{dir}, names...)...) }
	newKey(t, at("second"))
	newKey(t, at("member"))
	second, err := sig.LoadKey(at("second", keyFile))
	if err != nil {
		t.Fatal(err)
	}
	inited(t, "--home", at("first"), "--orderer", genesis.PeerID(second.Public()))
	for home, c := range map[string]struct {
		flags []string
		want  bool
	}{
		"second":           {nil, false},
		"restored orderer": {[]string{"--key", at("first", keyFile)}, true},
		"restored member":  {[]string{"--key", at("member", keyFile)}, false},
	} {
		r := peer(t, append([]string{"init", "--home", at(home), "--genesis", at("first", genesisFile)}, c.flags...)...).Want(t, cli.ExitOK)
		if got := strings.Contains(r.Err, at(home, lockFile)); got != c.want {
			t.Errorf("%s: warned of the lock: %t, want %t: %s", home, got, c.want, r.Err)
		}
	}
}

// A volume with a Secret of Kubernetes has its files as links to a directory that is replaced when they change.
func TestInitBesideAMountedKey(t *testing.T) {
	home := t.TempDir()
	const dated = "..2026_01_02_03_04_05.6"
	if err := os.Mkdir(filepath.Join(home, dated), 0o755); err != nil {
		t.Fatal(err)
	}
	key := sig.Generate()
	if err := sig.CreateKey(filepath.Join(home, dated, keyFile), key); err != nil {
		t.Fatal(err)
	}
	for name, to := range map[string]string{"..data": dated, keyFile: filepath.Join("..data", keyFile)} {
		if err := os.Symlink(to, filepath.Join(home, name)); err != nil {
			t.Fatal(err)
		}
	}
	if c := inited(t, "--home", home); c.PeerID != genesis.PeerID(key.Public()) {
		t.Errorf("made was %+v: want the home of the key that was there", c)
	}
	if _, err := os.Stat(filepath.Join(home, genesisFile)); err != nil {
		t.Error(err)
	}
}

func TestInitTwiceHarmsNothing(t *testing.T) {
	home := filepath.Join(t.TempDir(), "alice")
	inited(t, "--home", home)
	key, lock := clitest.Read(t, home, keyFile), clitest.Read(t, home, lockFile)
	peer(t, "init", "--home", home).Want(t, cli.ExitRefused, home, "nothing was changed", "peer start")
	if clitest.Read(t, home, keyFile) != key || clitest.Read(t, home, lockFile) != lock {
		t.Error("the second init changed the home")
	}
	if rest, err := dirglob.Match(filepath.Dir(home), ".peer-init-*"); err != nil || len(rest) > 0 {
		t.Errorf("init left %q behind, %v", rest, err)
	}
}

func TestInitRefuses(t *testing.T) {
	dir := t.TempDir()
	full := filepath.Join(dir, "full")
	if err := os.MkdirAll(full, 0o755); err != nil {
		t.Fatal(err)
	}
	clitest.Write(t, "letter", full, "letter.txt")
	peer(t, "init", "--home", full).Want(t, cli.ExitRefused, full, "letter.txt", "name a new directory")

	peer(t, "init", "--home", filepath.Join(dir, "x"), "--genesis", filepath.Join(dir, "none.json")).Want(t, cli.ExitNotFound, "none.json")
	peer(t, "init", "--home", filepath.Join(dir, "x"), "--chain-id", "Not A Name").Want(t, cli.ExitUsage, `"Not A Name"`)

	peer(t, "init", "--home", filepath.Join(dir, "x"), "--listen", "1.2.3.4:99").Want(t, cli.ExitUsage, `"1.2.3.4:99"`, "want a multiaddr such as /ip4/1.2.3.4/udp/99/quic-v1")
	peer(t, "init", "--home", filepath.Join(dir, "x"), "--bootstrap", "10.0.0.1:9701").Want(t, cli.ExitUsage, "/ip4/10.0.0.1/udp/9701/quic-v1/p2p/PEER_ID", "peer status")
	peer(t, "init", "--home", filepath.Join(dir, "x"), "--bootstrap", "/ip4/127.0.0.1/tcp/1").Want(t, cli.ExitUsage, "/ip4/127.0.0.1/tcp/1", "/p2p/<id>")

	peer(t, "init", "--home", filepath.Join(dir, "x"), "--api", "0.0.0.0:9700").Want(t, cli.ExitUsage, "0.0.0.0:9700", "--api-public")
	peer(t, "init", "--home", filepath.Join(dir, "x"), "--key", dir).Want(t, cli.ExitFailed, dir, "is a directory")

	inited(t, "--home", filepath.Join(dir, "good"))
	alone := filepath.Join(dir, "alone")
	peer(t, "init", "--home", alone, "--genesis", filepath.Join(dir, "good", genesisFile)).Want(t, cli.ExitOK, "no --bootstrap", filepath.Join(alone, configFile))
	peer(t, "init", "--home", filepath.Join(dir, "x"), "--genesis", filepath.Join(dir, "good", genesisFile), "--chain-id", "other").Want(t, cli.ExitUsage, "--chain-id other")
	good := clitest.Read(t, dir, "good", genesisFile)
	clitest.Write(t, strings.ReplaceAll(good, "\n", "\r\n"), dir, "notepad.json")
	peer(t, "init", "--home", filepath.Join(dir, "windows"), "--genesis", filepath.Join(dir, "notepad.json")).Want(t, cli.ExitOK, "notepad.json has the line ends of Windows", "byte for byte")
	bad := strings.Replace(good, `"chain_id"`, `"Chain_id"`, 1)
	clitest.Write(t, bad, dir, "bad.json")
	peer(t, "init", "--home", filepath.Join(dir, "x"), "--genesis", filepath.Join(dir, "bad.json")).Want(t, cli.ExitFailed, "bad.json", `"Chain_id"`, "spelled")
	if _, err := os.Stat(filepath.Join(dir, "x")); err == nil {
		t.Error("a refused init made the home")
	}
	empty := filepath.Join(dir, "empty")
	if err := os.Mkdir(empty, 0o755); err != nil {
		t.Fatal(err)
	}
	inited(t, "--home", empty)
}
