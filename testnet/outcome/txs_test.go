package outcome

import (
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/arrival"
	"grapevine/testnet/scenario"
)

// usersRun returns a run of three peers. Peer 1 gets four transactions at 0 ms, and refuses one. Two are in block 1, and one is in block 2
// with a transaction that peer 2 got at 100 ms.
func usersRun() *Outcome {
	at := func(millis int) time.Time { return time.Unix(0, 0).Add(time.Duration(millis) * ms) }
	var r TxRecorder
	r.Requested(1, at(0), []block.ID{{1}, {2}, {3}, {4}})
	r.Requested(2, at(100), []block.ID{{5}})
	r.Committed(1, func() []block.ID { return []block.ID{{1}, {2}} }) // before the acknowledgement
	r.Acknowledged([]block.ID{{1}, {2}, {4}, {5}})
	r.Committed(2, func() []block.ID { return []block.ID{{4}, {5}} })
	r.Durable(0, 1, at(50))
	r.Durable(1, 1, at(100))
	r.Durable(0, 2, at(150))
	r.Durable(1, 2, at(200))
	r.Durable(2, 2, at(400)) // both blocks at once
	r.Durable(1, 1, at(900)) // again after a restart
	o := &Outcome{End: time.Second, Peers: []Peer{{Alive: true}, {Alive: true, Received: 1000, IdleBytes: 500}, {Alive: true, Received: 2000}}}
	for height := range uint64(2) {
		id := block.ID{9, byte(height)}
		o.Blocks = append(o.Blocks, Block{Height: height + 1, ID: id, Bytes: 500})
		o.Arrivals = append(o.Arrivals, Arrival{ID: id, Via: arrival.Own}, Arrival{Peer: 1, ID: id}, Arrival{Peer: 2, ID: id})
	}
	r.Fill(o, at(0))
	return o
}

func TestTxFigures(t *testing.T) {
	whole := TxFigures{Acknowledged: 4, Refused: 1, OwnP50: 100, OwnP99: 300, AllP50: 400, AllP99: 400, Drift: 0.75, Copies: 1.5}
	withoutPeer2 := func(f *TxFigures) { f.OwnP99, f.AllP50, f.AllP99, f.Drift = 200, 100, 200, 1 }
	for name, c := range map[string]struct {
		run  func(*Outcome)
		want func(*TxFigures)
	}{
		"all peers count":              {func(*Outcome) {}, func(*TxFigures) {}},
		"not a malicious one":          {func(o *Outcome) { o.Peers[2].Hostile = true }, withoutPeer2},
		"not one that was down":        {func(o *Outcome) { o.Peers[2].Downtime = []Span{{200 * ms, 300 * ms}} }, withoutPeer2},
		"not one that stays cut off":   {func(o *Outcome) { o.Peers[2].Alive, o.Peers[2].Durable = false, nil }, withoutPeer2},
		"but one that was down later":  {func(o *Outcome) { o.Peers[2].Downtime = []Span{{500 * ms, Forever}} }, func(*TxFigures) {}},
		"a lost one lasts for the run": {func(o *Outcome) { o.Requests[2].Height = 0 }, func(f *TxFigures) { f.OwnP99, f.AllP99, f.Drift = 900, 900, 2.25 }},
	} {
		o, want := usersRun(), whole
		c.run(o)
		c.want(&want)
		if got := *o.Row().Txs; got != want {
			t.Errorf("%s: %+v, want %+v", name, got, want)
		}
	}
}

func TestTxBounds(t *testing.T) {
	breaches := func(c scenario.Checks, refused int) []string {
		o := usersRun()
		o.Refused = refused
		j := judge{plan: &scenario.Plan{Scenario: scenario.Scenario{Checks: c}}}
		j.txBounds(o.Row().Txs)
		return j.breaches
	}
	met := scenario.Checks{AllP99: scenario.Duration(400 * ms), OwnP99: scenario.Duration(300 * ms), TxDrift: 0.75, Copies: 1.5}
	if got := breaches(met, 0); got != nil {
		t.Errorf("bounds that are met: %q", got)
	}
	want := []string{
		"p99 from the request until durable at all peers is 400 ms: want at most 399 ms",
		"p99 from the request until durable at its own peer is 300 ms: want at most 299 ms",
		"drift of the transactions (the last quarter's p99 over the first's) is 0.75: want at most 0.7",
		"copies (bytes received per committed byte) is 1.5: want at most 1.4",
		"1 transaction refused in a run without faults: want none",
	}
	if got := breaches(scenario.Checks{AllP99: scenario.Duration(399 * ms), OwnP99: scenario.Duration(299 * ms), TxDrift: 0.7, Copies: 1.4}, 1); !slices.Equal(got, want) {
		t.Errorf("breaches %q, want %q", got, want)
	}
}

func TestTableBeginsWithTransactions(t *testing.T) {
	var table strings.Builder
	if err := WriteTable(&table, 0, []Row{usersRun().Row()}); err != nil {
		t.Fatal(err)
	}
	const want = "own p50 own p99 all p50 all p99 drift copies committed of link reordered new leaders " +
		"3 4 1 100.0 ms 300.0 ms 400.0 ms 400.0 ms 0.75 1.50 0.00 Mbit/s 0.0 % 0 0 blocks alone:"
	if got := strings.Join(strings.Fields(table.String()), " "); !strings.Contains(got, want) {
		t.Errorf("the table lacks %q:\n%s", want, &table)
	}
}
