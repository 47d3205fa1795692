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

	"grapevine/cmd/internal/cli"
)

// A node is killed repeatedly while it starts, runs or stops. It always starts again, and in the end every acknowledged
// transaction is committed. GRAPEVINE_SOAK=1 kills 200 times.
func TestLargeKilledAtAnyMoment(t *testing.T) {
	t.Parallel()
	kills := 10
	if os.Getenv("GRAPEVINE_SOAK") != "" {
		kills = 200
	}
	seed := uint64(time.Now().UnixNano()) & 0xffffff
	t.Logf("seed %d", seed)
	rng := rand.New(rand.NewPCG(seed, 0))
	// Moments are distributed logarithmically, because starts and stops take much longer on some machines than on others.
	moment := func(most time.Duration) { time.Sleep(time.Duration(float64(most) * math.Exp2(-6*rng.Float64()))) }
	n := started(t)
	submit := []string{"tx", "submit", "--api", n.api, "--key", filepath.Join(n.home, "client.key")}
	var acknowledged []string
	for i := range kills {
		if rng.IntN(3) == 0 { // not always, so that the node is also killed without new transactions
			r := peer(t, append(submit, fmt.Sprint("payload ", i))...).Want(t, cli.ExitOK)
			acknowledged = append(acknowledged, strings.Fields(r.Out)[0])
		}
		if rng.IntN(2) == 0 {
			n.cmd.Process.Signal(os.Interrupt)
			moment(64 * time.Millisecond)
		}
		n.cmd.Process.Kill()
		n.cmd.Wait()
		n.launch(t)
		moment(512 * time.Millisecond)
		n.cmd.Process.Kill()
		n.cmd.Wait()
		n.start(t)
	}
	for _, id := range acknowledged {
		n.until(t, "transaction "+id+" is committed", func(bool, string) bool {
			return strings.Contains(peer(t, "tx", "get", id, "--api", n.api).Out, "committed")
		})
	}
}
