package main

import (
	"bytes"
	"fmt"
	"os"
	"time"

	"grapevine/cmd/peer/internal/account"
	"grapevine/internal/api/timeline"
	"grapevine/internal/text/actionlog"
	"grapevine/testnet/local"
	"grapevine/web"
)

// writeReplay writes the web page of a replay.
func writeReplay(file string, r web.Replay) error {
	var page bytes.Buffer
	if err := r.Write(&page); err != nil {
		return err
	}
	if err := os.WriteFile(file, page.Bytes(), 0o644); err != nil {
		return fmt.Errorf("writing the page: %w", err)
	}
	return nil
}

// replay returns the data of a page that shows some blocks of a run. Times are relative to the creation of the first one.
func replay(n *local.Network, accounts *account.Run, blocks []*account.Block) web.Replay {
	run := web.Run{Name: n.ChainID, Peers: []web.Peer{}, Blocks: []web.Block{}, Arrivals: []web.Arrival{}, Curve: [][2]float64{}}
	for _, p := range n.Peers {
		run.Peers = append(run.Peers, web.Peer{Name: fmt.Sprint("peer ", p.Index)})
	}

	if len(blocks) > 0 { // otherwise there is no time at which to show anything
		addBlocks(&run, accounts, blocks)
		timeline.Add(&run, withoutTheEnd(accounts.Actions, len(n.Peers)))
		addLogs(&run, accounts, blocks)
		addCrashes(&run, n, accounts)
	}
	return web.Replay{Title: fmt.Sprintf("%s: %d peers, %d blocks", n.ChainID, len(run.Peers), len(run.Blocks)), Runs: []web.Run{run}}
}

func inMillis(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

// addBlocks adds blocks and their arrivals. Of a fork it adds the block that was accepted first.
func addBlocks(run *web.Run, accounts *account.Run, blocks []*account.Block) {
	start := blocks[0].Made
	run.Start = start.UnixMilli()

	for i, b := range blocks {
		if i > 0 && blocks[i-1].Height == b.Height {
			continue
		}
		for _, f := range b.Facts {
			a := web.Arrival{Block: len(run.Blocks), Peer: f.Peer, Way: f.Via.String(), From: -1, Hop: f.Hop, After: f.Latency, Arrived: f.Arrived}
			if sender := accounts.NumberOf(f.From); sender != nil {
				a.From = *sender
			}
			run.Arrivals = append(run.Arrivals, a)
		}
		run.Blocks = append(run.Blocks, web.Block{
			Height: b.Height, ID: b.ID.String(), At: inMillis(b.Made.Sub(start)), Txs: b.Txs, Bytes: b.Bytes, Producer: b.Producer,
		})
	}
}

// addLogs adds when each peer joined, which blocks its log says nothing about, and which it has skipped.
func addLogs(run *web.Run, accounts *account.Run, blocks []*account.Block) {
	start, tip := blocks[0].Made, blocks[len(blocks)-1].Height
	for i, log := range accounts.Logs {
		peer := &run.Peers[i]
		if log.Joined.After(start) {
			peer.Joins = inMillis(log.Joined.Sub(start))
		}
		for _, r := range log.Unlogged(tip) {
			peer.Unlogged = append(peer.Unlogged, [2]uint64{r.First, r.Last})
		}
		for _, r := range log.Skipped() {
			peer.Skipped = append(peer.Skipped, [2]uint64{r.First, r.Last})
		}
	}
}

// withoutTheEnd omits the last action if it has stopped the testnet, so that the replay does not end with all peers away.
func withoutTheEnd(actions []actionlog.Action, peers int) []actionlog.Action {
	isDown := map[int]bool{}
	for _, a := range actions {
		for _, peer := range a.Peers {
			switch a.Kind {
			case actionlog.Stop, actionlog.Kill:
				isDown[peer] = true
			case actionlog.Start, actionlog.Add:
				delete(isDown, peer)
			default: // the process remains
			}
		}
	}

	last := len(actions) - 1
	if last >= 0 && actions[last].Kind == actionlog.Stop && len(isDown) == peers {
		return actions[:last]
	}
	return actions
}

func isKnownToBeDown(p local.Peer) bool {
	running, err := p.Process.Running()
	return err == nil && !running
}

// addCrashes marks the peers that are down as away. Nothing records when a process crashed by itself, so such a peer counts as away from
// the arrival of its last block, and only if other peers have later blocks.
func addCrashes(run *web.Run, n *local.Network, accounts *account.Run) {
	last := map[int]web.Arrival{}    // by peer
	for _, a := range run.Arrivals { // sorted by height
		last[a.Peer] = a
	}

	tip := run.Blocks[len(run.Blocks)-1].Height
	for peer, a := range last {
		if accounts.Logs[peer].Height < tip && isKnownToBeDown(n.Peers[peer]) {
			timeline.SetAway(&run.Peers[peer], run.Blocks[a.Block].At+inMillis(a.After), true)
		}
	}
}
