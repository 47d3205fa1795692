package main

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"slices"
	"time"

	"grapevine/internal/api/timeline"
	"grapevine/internal/text/actionlog"
	"grapevine/testnet/local"
	"grapevine/testnet/report"
	"grapevine/web"
)

// writeReplay writes a web page that shows how the blocks in the logs spread.
func writeReplay(file, dir string, n *local.Network, facts []report.Fact) error {
	actions, err := actionlog.Read(dir)
	if err != nil {
		return err
	}

	var page bytes.Buffer
	if err := replay(n, facts, actions).Write(&page); err != nil {
		return err
	}
	if err := os.WriteFile(file, page.Bytes(), 0o644); err != nil {
		return fmt.Errorf("writing the page: %w", err)
	}
	return nil
}

// replay returns the data of the page. Times are relative to the creation of the first block.
func replay(n *local.Network, facts []report.Fact, actions []actionlog.Action) web.Replay {
	run := web.Run{Name: n.ChainID, Peers: []web.Peer{}, Blocks: []web.Block{}, Arrivals: []web.Arrival{}, Curve: [][2]float64{}}
	numbers := map[string]int{} // by peer ID
	for _, p := range n.Peers {
		numbers[p.ID] = p.Index
		run.Peers = append(run.Peers, web.Peer{Name: fmt.Sprint("peer ", p.Index)})
	}
	facts = slices.Clone(facts)
	slices.SortStableFunc(facts, func(a, b report.Fact) int { return cmp.Or(cmp.Compare(a.Height, b.Height), a.Time.Compare(b.Time)) })
	createdAt := func(f report.Fact) time.Time { return f.Time.Add(-f.Latency) } // the time of the fact's block
	var start time.Time
	for _, f := range facts {
		last := len(run.Blocks) - 1
		if last < 0 {
			start = createdAt(f)
			run.Start = start.UnixMilli()
		}
		if last < 0 || run.Blocks[last].Height != f.Height {
			run.Blocks = append(run.Blocks, web.Block{Height: f.Height, ID: f.ID.String(), At: float64(createdAt(f).Sub(start).Microseconds()) / 1000, Txs: f.Txs, Bytes: f.Bytes})
			last++
		}
		from, known := numbers[f.From]
		if !known {
			from = -1 // the peer created the block, or the sender is unknown
		}
		run.Arrivals = append(run.Arrivals, web.Arrival{Block: last, Peer: f.Peer, Way: f.Via.String(), From: from, Hop: f.Hop, After: f.Latency, Arrived: f.Arrived})
	}

	timeline.Add(&run, shownActions(actions, facts))
	addAway(&run, n)
	return web.Replay{Title: fmt.Sprintf("%s: %d peers, %d blocks", n.ChainID, len(run.Peers), len(run.Blocks)), Runs: []web.Run{run}}
}

// shownActions omits the stops that follow the last block, so that the replay of a stopped testnet does not end with all peers away.
// The facts are sorted by height. Without any, a replay has no time at which to show actions.
func shownActions(actions []actionlog.Action, facts []report.Fact) []actionlog.Action {
	if len(facts) == 0 {
		return nil
	}

	end := facts[len(facts)-1].Time
	return slices.DeleteFunc(slices.Clone(actions), func(a actionlog.Action) bool { return a.Kind == actionlog.Stop && a.Time.After(end) })
}

// addAway marks the peers that are down as away. Nothing records when a process crashed by itself, so such a peer counts as away from
// the arrival of its last block, and only if other peers have later blocks.
func addAway(run *web.Run, n *local.Network) {
	last := make([]web.Arrival, len(run.Peers)) // by peer: the last arrival
	for _, a := range run.Arrivals {            // sorted by height
		last[a.Peer] = a
	}
	for i, a := range last {
		hasBlocks, hasLastBlock := a.Way != "", a.Block == len(run.Blocks)-1
		if !hasBlocks || hasLastBlock {
			continue
		}
		if running, err := n.Peers[i].Process.Running(); err == nil && !running {
			since := run.Blocks[a.Block].At + float64(a.After.Microseconds())/1000
			timeline.SetAway(&run.Peers[i], since, true)
		}
	}
}
