package outcome

import (
	"fmt"
	"testing"
	"time"

	"grapevine/internal/test/testkit"
	"grapevine/testnet/scenario"
)

// returned returns a run with 10 s of load, in which peer 0 stores a block every other second, and peer 1 at the given seconds.
func returned(t *testing.T, faults string, stored ...int) (*scenario.Plan, *Outcome) {
	t.Helper()
	s, err := scenario.Parse("test", fmt.Appendf(nil, `
		peers = 5
		orderers = 4
		fault = [%s]
		load = {tx_rate = 1, first = "0s", blocks = 1, every = "10s"}
		checks.rejoin = "2s"`, faults))
	testkit.NoError(t, err)
	p, err := s.Plan()
	testkit.NoError(t, err)

	o := New(p, scenario.Events, scenario.Grapevine)
	o.End = time.Minute
	for i, at := range stored {
		o.Peers[0].Durable = append(o.Peers[0].Durable, time.Duration(2*i+1)*time.Second)
		o.Peers[1].Durable = append(o.Peers[1].Durable, time.Duration(at)*time.Second)
	}
	if s.Faults[0].Leader {
		o.SetLeader(0, 1)
	}
	return p, o
}

func TestRejoinCountsOnlyTheTimeUnderLoad(t *testing.T) {
	const cut = `{kind = "cut", peers = [1], at = "1s", for = "3s"}`
	prompt := []int{5, 6, 6, 7, 9}
	for name, c := range map[string]struct {
		faults   string
		stored   []int
		want     string
		breaches int
	}{
		"prompt":  {cut, prompt, "[peer 1, reconnected at 4.0 s, rejoined after 2.0 s, and kept up for 4.0 s]", 0},
		"relapse": {cut, []int{5, 5, 9, 9, 9}, "[peer 1, reconnected at 4.0 s, rejoined after 5.0 s, and kept up for 1.0 s]", 1},
		"only after the load": {cut, []int{5, 11, 11, 11, 11},
			"[peer 1, reconnected at 4.0 s, did not rejoin: 7.0 s behind after 6.0 s of load]", 1},
		"leader": {`{kind = "crash", leader = true, at = "1s", for = "3s"}`, prompt,
			"[peer 1, restarted at 4.0 s, rejoined after 2.0 s, and kept up for 4.0 s]", 0},
		"healed while down": {cut + `, {kind = "crash", peers = [1], at = "2s", for = "3s"}`, prompt,
			"[peer 1, restarted at 5.0 s, rejoined after 1.0 s, and kept up for 4.0 s]", 0},
		"leaves again": {cut + `, {kind = "crash", peers = [1], at = "7s"}`, []int{5, 6, 6, 50, 50},
			"[peer 1, reconnected at 4.0 s, rejoined after 2.0 s, and kept up for 1.0 s]", 0},
		"slowest of two": {`{kind = "cut", peers = [1, 4], at = "1s", for = "3s"}`, prompt,
			"[peer 4, reconnected at 4.0 s, did not rejoin: 9.0 s behind after 6.0 s of load]", 1},
		"newcomer": {`{kind = "join", peers = [4], at = "4s"}`, prompt,
			"[peer 4, new at 4.0 s, did not rejoin: 9.0 s behind after 6.0 s of load]", 1},
		"returns after the load": {`{kind = "join", peers = [4], at = "10s"}`, prompt, "[]", 1},
	} {
		p, o := returned(t, c.faults, c.stored...)
		rejoins := o.Row().Rejoins
		j := judge{plan: p, o: o}
		j.rejoinBound(rejoins)
		if fmt.Sprint(rejoins) != c.want || len(j.breaches) != c.breaches {
			t.Errorf("%s: got %v with the breaches %q, want %s with %d", name, rejoins, j.breaches, c.want, c.breaches)
		}
	}
}
