package main

import (
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"grapevine/api"
	"grapevine/cmd/internal/cli"
)

// A newcomer is killed while it begins at a snapshot, catches up, or fetches old blocks. Each start continues, and in the end it has all
// blocks. GRAPEVINE_SOAK=1 kills 500 times.
func TestLargeKilledWhileJoining(t *testing.T) {
	t.Parallel()
	const blocks = 400
	minKills := 3
	if os.Getenv("GRAPEVINE_SOAK") != "" {
		minKills = 500
	}
	dir := t.TempDir()
	addr, settings := loopback(t)
	alice := &runningNode{home: filepath.Join(dir, "alice"), api: addr}
	a := inited(t, append([]string{"--home", alice.home, "--max-lifetime", "10"}, settings...)...)
	grow(t, alice.home, blocks)
	alice.launch(t)
	alice.until(t, "the node answers", func(bool, string) bool { return true })
	join := []string{"--genesis", filepath.Join(alice.home, genesisFile), "--bootstrap", settings[len(settings)-1] + "/p2p/" + a.PeerID}

	rng, kills := rand.New(rand.NewPCG(uint64(time.Now().UnixNano()), 0)), 0
	for round := 0; kills < minKills; round++ {
		addr, settings := loopback(t)
		bob := &runningNode{home: filepath.Join(dir, fmt.Sprint("bob", round)), api: addr}
		inited(t, append(append([]string{"--home", bob.home}, join...), settings...)...)
		for base := uint64(math.MaxUint64); ; kills++ {
			bob.launch(t)
			// Moments are distributed logarithmically, because starts take much longer on some machines than on others.
			time.Sleep(time.Duration(float64(4*time.Second) * math.Exp2(-5*rng.Float64())))
			now, answers, isComplete := bob.base(t, blocks)
			if answers && now > base {
				t.Errorf("the oldest block is at height %d, and was at height %d before a kill", now, base)
			}
			if answers {
				base = now
			}
			bob.cmd.Process.Kill()
			bob.cmd.Wait()
			if strings.Contains(bob.log.String(), `"level":"ERROR"`) || strings.Contains(bob.log.String(), " ERROR ") {
				t.Errorf("the newcomer logged %s", bob.log)
			}
			if isComplete {
				break
			}
		}
		printed(t, peer(t, "ledger", "verify", "--home", bob.home), fmt.Sprint(blocks, "\n"), "no damage found")
		if t.Failed() {
			return
		}
	}
	t.Logf("%d kills", kills)
	peer(t, "status", "--api", alice.api).Want(t, cli.ExitOK)
}

// base returns the height of the node's oldest block, and whether the node has all blocks up to the given height. If the node does not answer yet,
// or has no block, answers is false.
func (n *runningNode) base(t *testing.T, tip uint64) (height uint64, answers, isComplete bool) {
	t.Helper()
	client := api.Dial(n.api)
	defer client.Close()
	s, err := client.Status(t.Context())
	if err != nil || s.Height == 0 {
		return 0, false, false
	}
	return s.Base, true, s.Base == 1 && s.Height == tip
}
