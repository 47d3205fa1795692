package statetest

import (
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/files/homefile"
)

var olderProgram = flag.String("older", "", "absolute path of the peer program of release 0.5.0")

func needOlder(t *testing.T) {
	if *olderProgram == "" {
		t.Skip("scripts/soak.sh --older runs it")
	}
}

func TestSoakOlderOrderers(t *testing.T) {
	needOlder(t)
	n := newNetwork(t, setup{orderers: 4, older: 2})
	first, second, p := n.peers[0], n.peers[1], n.peers[3]
	prove := []string{"tx", "prove", p.commit("set a 1").String(), "--result", "--file", "proof.pem", "--api", p.client.Addr()}

	p.beginPeriod()
	p.beginPeriod()
	p.await("two orderers are missing", func(s *status) bool {
		return len(s.App.Snapshots.Missing) == 2 && s.App.Snapshots.Uncertified >= 2
	})
	for _, text := range []string{p.do("status", "--api", p.client.Addr()), p.run(prove...).Err} {
		n.wantText(text, first.id, second.id)
	}

	second.stop()
	second.program = p.program
	second.start("--snapshot-interval", n.interval.String())
	n.older = 1
	second.wantWorking()
	n.snapshot()
	p.do(prove...)
	p.do("proof", "verify", "proof.pem", "--genesis", n.genesisPath())
}

func TestSoakOlderHomeAndBackupOpen(t *testing.T) {
	needOlder(t)
	p := newNetwork(t, setup{orderers: 1, older: 1}).peers[0]
	p.do("backup", "saved", "--home", p.home)
	p.stop()

	p.program = peerProgram.Path(t)
	p.do("ledger", "verify", "--home", p.home)
	p.do("restore", "saved", "--home", "restored")
	p.start()
	p.beginPeriod()
	p.wantWorking()
	p.do("backup", "saved", "--home", p.home)
	if exists(p.home, homefile.Snapshots) {
		t.Error("the upgrade has turned snapshots on")
	}
}

func TestSoakOlderProgramOpensANewHome(t *testing.T) {
	needOlder(t)
	p := newPrunedNetwork(t, setup{orderers: 1, members: 1}).newPeer()
	p.join()
	p.wantWorking()
	p.peers[1].do("backup", "saved", "--home", p.peers[1].home)
	p.stop()

	p.program = *olderProgram
	p.run("start", "--home", p.home).Want(t, cli.ExitUsage, "snapshot_interval")
	config := regexp.MustCompile(`(?m)^snapshot_interval.*`).ReplaceAllString(clitest.Read(t, p.home, homefile.Config), "")
	must(t, os.WriteFile(filepath.Join(p.home, homefile.Config), []byte(config), 0o644))
	p.do("ledger", "verify", "--home", p.home)
	p.do("restore", "saved", "--home", "restored")
	p.start()
	p.wantWorking()
}
