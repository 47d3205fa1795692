package processes

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/internal/text/logline"
	"grapevine/testnet/ledgers"
	"grapevine/testnet/local"
	"grapevine/testnet/outcome"
	"grapevine/testnet/report"
)

// finish completes the outcome. The peers' APIs give their heights; the peers' logs give the blocks
// and the arrivals.
func (w *world) finish(ctx context.Context) error {
	running := w.up()
	states, err := w.states(ctx, running)
	if err != nil {
		return err
	}
	for k, i := range running {
		p := &w.out.Peers[i]
		p.Alive, p.Height = !w.isCutOff(i), states[k].Height
		if p.Height > 0 {
			if p.ID, err = block.ParseID(states[k].TipId); err != nil {
				return fmt.Errorf("%s: %w", w.net.Peers[i].Name(), err)
			}
		}
	}
	if err := w.readLogs(); err != nil {
		return err
	}
	w.out.SetStandstill(w.plan)

	complete := w.atTip(running)
	if err := w.recordUsers(ctx, complete[0]); err != nil {
		return err
	}
	return w.checkAcknowledged(ctx, complete)
}

// atTip returns those of the peers that have the whole chain. A peer that is only behind has lost no transaction.
func (w *world) atTip(peers []int) []int {
	var tip uint64
	for _, i := range peers {
		tip = max(tip, w.out.Peers[i].Height)
	}
	return slices.DeleteFunc(slices.Clone(peers), func(i int) bool { return w.out.Peers[i].Height < tip })
}

// readLogs reads all peers' logs: first for the blocks that were made, then for the arrivals at each peer.
func (w *world) readLogs() error {
	logs := make([]peerLog, len(w.net.Peers))
	made := map[block.ID]time.Duration{}
	for i, p := range w.net.Peers {
		logs[i] = peerLog{world: w, peer: i, made: made}
		if err := logs[i].read(p.Log()); err != nil {
			return fmt.Errorf("%s: %w", p.Name(), err)
		}
	}
	slices.SortStableFunc(w.out.Blocks, func(a, b outcome.Block) int { return cmp.Compare(a.Height, b.Height) })
	for _, l := range logs {
		if err := l.replay(); err != nil {
			return fmt.Errorf("%s: %w", w.net.Peers[l.peer].Name(), err)
		}
		w.out.Arrivals = append(w.out.Arrivals, l.arrivals...)
	}
	slices.SortStableFunc(w.out.Arrivals, func(a, b outcome.Arrival) int { return cmp.Compare(a.At, b.At) })
	return nil
}

// peerLog is the history of one peer as its log has it, over all restarts.
//
// One goroutine writes the log and another writes the ledger. So a SIGKILL may leave blocks
// in the ledger that the log lacks, and a last block in the log that the ledger lacks. The
// peer logs its ledger's height when it starts again. Blocks up to that height that the log
// lacks arrived before the kill, by an unknown path.
type peerLog struct {
	*world
	peer     int
	made     map[block.ID]time.Duration // when each block was made, since the run began
	lines    []report.Line
	arrivals []outcome.Arrival
}

// read reads the log. It adds the blocks to the outcome that the logs read so far do not have.
func (l *peerLog) read(path string) error {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // the peer never ran
	}
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = report.ReadLines(l.peer, f, func(line report.Line) {
		l.lines = append(l.lines, line)
		if f := line.Fact; f != nil {
			if _, known := l.made[f.ID]; !known {
				l.made[f.ID] = l.at(line) - f.Latency
				l.out.Blocks = append(l.out.Blocks, outcome.Block{Height: f.Height, ID: f.ID, Bytes: f.Bytes, At: l.made[f.ID]})
			}
		}
	})
	return err
}

// at returns the time of a log line in the run.
func (l *peerLog) at(line report.Line) time.Duration { return line.Time.Sub(l.schedule.Began()) }

// number returns the number of the other peer with an ID, or -1.
func (l *peerLog) number(id string) int {
	return slices.IndexFunc(l.net.Peers, func(p local.Peer) bool { return p.ID == id && p.Index != l.peer })
}

// replay turns the log lines into arrivals and drops.
func (l *peerLog) replay() error {
	for _, line := range l.lines {
		at := l.at(line)
		switch f := line.Fact; {
		case f != nil: // the block's time plus the measured latency: the log line is written later
			l.add(outcome.Arrival{Peer: l.peer, Height: f.Height, ID: f.ID, At: l.made[f.ID] + f.Latency, Via: f.Via, From: l.number(f.From), Hop: f.Hop})
		case line.Msg == logline.NodeStarted:
			var started struct{ Height uint64 }
			if err := line.Decode(&started); err != nil {
				return err
			}
			l.addUnlogged(started.Height, l.stoppedAt(at))
		case line.Msg == logline.PeerCutOff:
			var cutOff struct{ Peer, Offence, Detail string }
			if err := line.Decode(&cutOff); err != nil {
				return err
			}
			l.out.Drops = append(l.out.Drops, outcome.Drop{Peer: l.peer, Dropped: l.number(cutOff.Peer), At: at, Why: cutOff.Offence + ": " + cutOff.Detail})
		}
	}
	l.matchFinalHeight()
	return nil
}

// add appends an arrival. Arrival times never decrease, even when the machine's clock is set back.
func (l *peerLog) add(a outcome.Arrival) {
	if n := len(l.arrivals); n > 0 {
		a.At = max(a.At, l.arrivals[n-1].At)
	}
	l.arrivals = append(l.arrivals, a)
}

// stoppedAt returns when the peer stopped before it started at the given time.
func (l *peerLog) stoppedAt(started time.Duration) time.Duration {
	var at time.Duration
	for _, s := range l.out.Peers[l.peer].Downtime {
		if s.From <= started {
			at = s.From
		}
	}
	return at
}

// addUnlogged adds arrivals of the blocks up to a height that the log lacks. The real times of these arrivals
// are unknown; at is the latest possible one.
func (l *peerLog) addUnlogged(upto uint64, at time.Duration) {
	next := uint64(1)
	if n := len(l.arrivals); n > 0 {
		next = l.arrivals[n-1].Height + 1
	}
	for h := next; h <= upto && h <= uint64(len(l.out.Blocks)); h++ {
		l.add(outcome.Arrival{Peer: l.peer, Height: h, ID: l.out.Blocks[h-1].ID, At: at, From: -1})
	}
}

// matchFinalHeight makes the arrivals end at the height that the peer's API returned at the end of the run.
func (l *peerLog) matchFinalHeight() {
	p := &l.out.Peers[l.peer]
	if l.running[l.peer] == nil { // the peer is down: the last block in its log counts
		if n := len(l.arrivals); n > 0 {
			p.Height, p.ID = l.arrivals[n-1].Height, l.arrivals[n-1].ID
		}
		return
	}
	for n := len(l.arrivals); n > 0 && l.arrivals[n-1].Height > p.Height; n-- { // accepted after the API returned the height
		l.arrivals = l.arrivals[:n-1]
	}
	l.addUnlogged(p.Height, l.out.End)
}

// requestTimeout bounds the requests for the peers' metrics and status. An answer takes
// milliseconds, unless the machine is overloaded.
const requestTimeout = 10 * time.Second

// states returns the status of each of the given peers.
func (w *world) states(ctx context.Context, peers []int) ([]*apipb.GetStatusResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return ledgers.Statuses(ctx, w.pick(peers))
}

// overhead determines the estimated bytes of QUIC's headers and acknowledgements: a twentieth of the
// frames' bytes, which is 5 %. The event world assumes the same, so that the results of the two
// worlds can be compared.
const overhead = 20

// count reads the metrics of the given peers and adds them to the peers' entries in totals: the bytes of
// frames, of GossipSub's messages and of duplicate block bodies since each peer's start.
func (w *world) count(ctx context.Context, peers []int, totals []outcome.Traffic) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return ledgers.Each(w.pick(peers), func(k int, p ledgers.Peer) error {
		if err := addMetrics(ctx, &totals[peers[k]], "http://"+w.net.Peers[peers[k]].API+"/metrics"); err != nil {
			return fmt.Errorf("%s: %w", p.Name, err)
		}
		return nil
	})
}

// The metrics that count reads.
const (
	laneBytes      = "grapevine_p2p_bytes_total"
	gossipBytes    = "grapevine_p2p_pubsub_bytes_total" // absent before the first message
	duplicateBytes = "grapevine_block_again_bytes_total"
)

// addMetrics reads metrics in Prometheus' text format from a URL and adds them to t.
func addMetrics(ctx context.Context, t *outcome.Traffic, url string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", url, res.Status)
	}
	seen := map[string]bool{}
	lines := bufio.NewScanner(res.Body)
	for lines.Scan() {
		series, number, _ := strings.Cut(lines.Text(), " ")
		name, labels, _ := strings.Cut(series, "{")
		if name != laneBytes && name != gossipBytes && name != duplicateBytes {
			continue
		}
		v, err := strconv.ParseFloat(number, 64)
		if err != nil {
			return fmt.Errorf("metric %q: %w", lines.Text(), err)
		}
		seen[name] = true
		switch {
		case name == duplicateBytes:
			t.DuplicateBytes += int64(v)
		case strings.Contains(labels, `direction="in"`):
			t.Received += int64(v)
		case strings.Contains(labels, `direction="out"`):
			t.Sent += int64(v)
		}
	}
	for _, name := range []string{laneBytes, duplicateBytes} {
		if !seen[name] {
			return errors.Join(lines.Err(), fmt.Errorf("there is no metric %s: does the peer have another version?", name))
		}
	}
	return lines.Err()
}
