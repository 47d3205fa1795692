package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/genesis"
	"grapevine/internal/files/homefile"
	"grapevine/internal/test/testkit"
	"grapevine/ledger"
)

func archiveName(first uint64) string { return fmt.Sprintf("blocks-%012d.gva", first) }

// openHomeLedger opens the ledger in a home whose node does not run.
func openHomeLedger(home string) (*ledger.Ledger, *genesis.Genesis, error) {
	cfg, err := homeLedger(home)
	if err != nil {
		return nil, nil, err
	}
	l, err := ledger.Open(cfg)
	return l, cfg.Genesis, err
}

// grow appends blocks with a few transactions to the ledger in an orderer's home, whose node does not run.
func grow(t *testing.T, home string, blocks int) {
	t.Helper()
	growWith(t, home, blocks, make([]byte, 200))
}

func growWith(t *testing.T, home string, blocks int, payload []byte) {
	t.Helper()
	key, err := sig.LoadKey(filepath.Join(home, keyFile))
	if err != nil {
		t.Fatal(err)
	}
	l, g, err := openHomeLedger(home)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	for range blocks {
		s := l.State()
		txs := make([]*block.Tx, 3)
		for i := range txs {
			txs[i] = key.SignTx(g.ID(), block.TxFields{Nonce: s.Tip.Height*10 + uint64(i), Expiry: s.Tip.Height + 5, Payload: payload})
		}
		if err := l.Append(block.New(key.SignHeader(s.Draft(s.Tip.TimeNano+1, key.Public(), txs)), txs)); err != nil {
			t.Fatal(err)
		}
	}
}

// A chain comes from a running node, or from its home, into files that are verified and imported without a network.
func TestArchives(t *testing.T) {
	testkit.Slow(t)
	n := started(t)
	dir := t.TempDir()
	files, genesisPath, bob := filepath.Join(dir, "archive"), filepath.Join(n.home, genesisFile), filepath.Join(dir, "bob")
	submit := []string{"tx", "submit", "--wait", "--api", n.api, "--key", filepath.Join(dir, "client.key")}
	for i := range 5 {
		peer(t, append(submit, fmt.Sprint("payload ", i))...).Want(t, cli.ExitOK)
	}
	export := []string{"ledger", "export", files, "--blocks", "2"}
	printed(t, peer(t, append(export, "--api", n.api)...), "1 to 5", "3 in "+files, "peer ledger verify "+cli.ShellQuoted(files))
	printed(t, peer(t, append(export, "--api", n.api)...), "has all blocks up to height 5 already")
	peer(t, append(export, "--home", n.home)...).Want(t, cli.ExitOK)
	peer(t, "chain", "propose", "--set", "max_block_txs=9", "--key", n.home+"-administrator.key", "--submit", "--api", n.api).Want(t, cli.ExitOK)
	peer(t, append(submit, "after the change")...).Want(t, cli.ExitOK)
	n.stop(t)
	printed(t, peer(t, append(export, "--home", n.home)...), "6 to 7", "1 in ")

	verify := []string{"ledger", "verify", "--genesis", genesisPath}
	printed(t, peer(t, append(verify, files)...), "height ", " 7\n", "blocks 5 to 5", "blocks 6 to 7", "no damage found")
	last, third := filepath.Join(files, archiveName(6)), filepath.Join(files, archiveName(3))
	printed(t, peer(t, append(verify, last, third)...), "in no file", "blocks 5 to 5", "no damage found")
	peer(t, "ledger", "verify", files).Want(t, cli.ExitNotFound, "name the genesis file of the network with --genesis")

	inited(t, "--home", bob, "--genesis", genesisPath)
	imports := []string{"ledger", "import", "--home", bob}
	peer(t, append(imports, third)...).Want(t, cli.ExitRefused, "begins at height 3, and the ledger ends at height 0", "the blocks from 1 to 2")
	printed(t, peer(t, append(imports, filepath.Join(files, archiveName(1)))...), "2 blocks with 2 transactions")
	printed(t, peer(t, append(imports, files)...), "5 blocks with 5 transactions")
	printed(t, peer(t, append(imports, files)...), "0 blocks with 0 transactions")
	printed(t, peer(t, "ledger", "verify", "--home", bob), "no damage found")

	inited(t, "--home", filepath.Join(dir, "other"))
	peer(t, "ledger", "import", files, "--home", filepath.Join(dir, "other")).Want(t, cli.ExitRefused, "it belongs to the network with genesis")
	if r := peer(t, "ledger", "verify", files, "--genesis", filepath.Join(dir, "other", genesisFile)).Want(t, cli.ExitCheckFailed, "is intact"); strings.Contains(r.Out, "DAMAGED") {
		t.Errorf("with another genesis it printed %s", r.Out)
	}
	grow(t, filepath.Join(dir, "other"), 1)
	peer(t, append(export, "--home", filepath.Join(dir, "other"))...).Want(t, cli.ExitRefused, "this chain belongs to", "name another directory")
	text := []byte(clitest.Read(t, last))
	text[len(text)/2] ^= 1
	clitest.Write(t, string(text), last)
	r := peer(t, append(verify, files, "-o", "json")...).Want(t, cli.ExitCheckFailed, last)
	var res verifyResult
	if err := json.Unmarshal([]byte(r.Out), &res); err != nil || res.OK || res.Blocks < 5 || !strings.Contains(res.Fault, last) {
		t.Errorf("it printed %s, %v", r.Out, err)
	}
}

// A peer that has deleted old blocks can be exported and backed up too. What it writes begins with a snapshot.
func TestArchivesOfAPartOfTheChain(t *testing.T) {
	testkit.Slow(t)
	dir := t.TempDir()
	alice, bob, carol, files := filepath.Join(dir, "alice"), filepath.Join(dir, "bob"), filepath.Join(dir, "carol"), filepath.Join(dir, "archive")
	genesisPath, backup := filepath.Join(alice, genesisFile), filepath.Join(dir, "backup")
	inited(t, "--home", alice, "--max-lifetime", "10")
	grow(t, alice, 20)
	peer(t, "ledger", "export", files, "--home", alice, "--blocks", "5").Want(t, cli.ExitOK)
	last := filepath.Join(files, archiveName(16))

	api, settings := loopback(t)
	inited(t, append([]string{"--home", bob, "--genesis", genesisPath}, settings...)...)
	imports := []string{"ledger", "import", "--home", bob, "--skip-earlier"}
	peer(t, append(imports, last)...).Want(t, cli.ExitRefused, "there are 5 blocks from height 16 on, and a peer needs the last 10")
	printed(t, peer(t, append(imports, filepath.Join(files, archiveName(6)), filepath.Join(files, archiveName(11)), last)...), "15 blocks with 45", "base      6")
	printed(t, peer(t, "ledger", "verify", "--home", bob), "no damage found")
	printed(t, peer(t, "ledger", "export", filepath.Join(dir, "bob's"), "--home", bob), "7 to 20")
	printed(t, peer(t, "ledger", "verify", filepath.Join(dir, "bob's"), "--genesis", genesisPath), "blocks 7 to 20", "no damage found")

	n := &runningNode{home: bob, api: api}
	n.launch(t)
	n.until(t, "the node answers", func(bool, string) bool { return true })
	printed(t, peer(t, "ledger", "verify", "--api", api), "blocks        14", "no damage found")
	n.stop(t)

	for _, first := range []uint64{6, 11, 16} {
		if err := os.Rename(filepath.Join(files, archiveName(first)), filepath.Join(dir, archiveName(first))); err != nil {
			t.Fatal(err)
		}
	}
	peer(t, "ledger", "export", files, "--home", bob).Want(t, cli.ExitRefused, "ends at height 5, and this node no longer has all blocks up to 7")

	printed(t, peer(t, "backup", backup, "--home", bob), "up to height 20")
	printed(t, peer(t, "restore", backup, "--home", carol), "up to height 20")
	printed(t, peer(t, "ledger", "verify", "--home", carol), "20\n", "no damage found")

	erin, dave, short := filepath.Join(dir, "erin"), filepath.Join(dir, "dave"), filepath.Join(dir, "short")
	inited(t, "--home", erin, "--genesis", genesisPath)
	peer(t, "ledger", "import", "--home", erin, "--skip-earlier", filepath.Join(dir, archiveName(11)), filepath.Join(dir, archiveName(16))).Want(t, cli.ExitOK)
	peer(t, "backup", short, "--home", erin).Want(t, cli.ExitRefused, "the backup has 9 blocks", "--allow-no-chain")
	peer(t, "backup", short, "--home", erin, "--allow-no-chain").Want(t, cli.ExitOK, "the backup has 9 blocks")
	printed(t, peer(t, "restore", short, "--home", dave).Want(t, cli.ExitOK, "the peer will fetch it from other peers"), "up to height 0")
	printed(t, peer(t, "ledger", "verify", "--home", dave), "height        0", "no damage found")

	printed(t, peer(t, "ledger", "verify", backup), "home.tar", "blocks 7 to 20", "no damage found")
	if err := os.Truncate(filepath.Join(backup, homefile.BackupTar), 1024); err != nil {
		t.Fatal(err)
	}
	peer(t, "ledger", "verify", backup, "--genesis", genesisPath).Want(t, cli.ExitCheckFailed, "home.tar is damaged")
}

// What root imports into the home of another user belongs to this user.
func TestImportByRoot(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("for root alone")
	}
	const user = 61184 // an ID that no account has
	dir := t.TempDir()
	alice, bob, files := filepath.Join(dir, "alice"), filepath.Join(dir, "bob"), filepath.Join(dir, "archive")
	inited(t, "--home", alice)
	grow(t, alice, 1)
	peer(t, "ledger", "export", files, "--home", alice).Want(t, cli.ExitOK)
	clitest.Write(t, clitest.Read(t, alice, genesisFile), dir, genesisFile)
	if err := errors.Join(os.Mkdir(bob, 0o700), os.Chown(bob, user, user), os.Rename(filepath.Join(dir, genesisFile), filepath.Join(bob, genesisFile))); err != nil {
		t.Fatal(err)
	}
	peer(t, "ledger", "import", files, "--home", bob).Want(t, cli.ExitOK)
	err := filepath.Walk(filepath.Join(bob, ledgerDir), func(path string, info os.FileInfo, err error) error {
		if err == nil && info.Sys().(*syscall.Stat_t).Uid != user {
			t.Errorf("%s does not belong to the owner of the home", path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// An import that is killed at any moment goes on with the next block. GRAPEVINE_SOAK=1 kills 500 times.
func TestImportKilledAtAnyMoment(t *testing.T) {
	testkit.Slow(t)
	const blocks = 300
	minKills := 1
	if os.Getenv("GRAPEVINE_SOAK") != "" {
		minKills = 500
	}
	dir := t.TempDir()
	alice, files := filepath.Join(dir, "alice"), filepath.Join(dir, "archive")
	inited(t, "--home", alice)
	grow(t, alice, blocks)
	peer(t, "ledger", "export", files, "--home", alice, "--blocks", "70").Want(t, cli.ExitOK)
	kills := 0
	for round := 0; kills < minKills; round++ {
		bob := filepath.Join(dir, fmt.Sprint("bob", round))
		inited(t, "--home", bob, "--genesis", filepath.Join(alice, genesisFile))
		height := uint64(0)
		for wait := 20 * time.Millisecond; ; wait += wait / 8 { // grows, so that the import ends at some time
			if height = importUntil(t, files, bob, height, wait); height == blocks {
				break
			}
			kills++
		}
		printed(t, peer(t, "ledger", "verify", "--home", bob), "no damage found")
	}
	t.Logf("%d kills", kills)
}

// importUntil kills an import after some time, and returns the height of the ledger. It must not be less than before.
func importUntil(t *testing.T, files, home string, before uint64, wait time.Duration) (height uint64) {
	t.Helper()
	cmd := program.Command(t, "ledger", "import", files, "--home", home)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	kill := time.AfterFunc(wait, func() { cmd.Process.Signal(os.Kill) })
	cmd.Wait()
	kill.Stop()
	l, _, err := openHomeLedger(home)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if height = l.Tip().Height; height < before {
		t.Errorf("the ledger had %d blocks, and has %d after a kill", before, height)
	}
	return height
}
