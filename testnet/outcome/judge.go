package outcome

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"grapevine/block"
	"grapevine/testnet/report"
	"grapevine/testnet/scenario"
)

// Judge checks the invariants of every run and the scenario's bounds. It returns a text for each breach,
// with the failed check, the first few peers, the values, and the expected values. A good run has no
// breaches.
func Judge(p *scenario.Plan, o *Outcome) []string {
	if len(o.Leaders) > 0 {
		p = p.WithLeaders(o.Leaders)
	}
	j := judge{plan: p, o: o, made: map[block.ID]bool{}}
	for _, b := range o.Blocks {
		j.made[b.ID] = true
	}
	if n := len(o.Peers); n != len(p.PeerPlans) {
		return []string{fmt.Sprintf("peers: the outcome has %d, the plan has %d", n, len(p.PeerPlans))}
	}
	j.backlog()
	j.proposals()
	j.unknownBlocks()
	j.agreement()
	if !o.NoChain {
		j.heights()
		j.reach()
	}
	j.report("acknowledged transactions that are not in the chain exactly once", o.LostTxs)
	j.honest()
	j.forgersDropped()
	j.balance()
	j.bounds()
	j.convergence()
	return j.breaches
}

type judge struct {
	plan     *scenario.Plan
	o        *Outcome
	made     map[block.ID]bool
	breaches []string
}

func (j *judge) breach(format string, args ...any) {
	j.breaches = append(j.breaches, fmt.Sprintf(format, args...))
}

// fewPeers bounds the peers that a breach names: enough to see a pattern.
const fewPeers = 5

// report makes one breach of the findings of a check, if there are any.
func (j *judge) report(check string, found []string) {
	if n := len(found); n > fewPeers {
		found = append(slices.Clip(found[:fewPeers]), fmt.Sprintf("and %d more", n-fewPeers))
	}
	if len(found) > 0 {
		j.breach("%s: %s", check, strings.Join(found, "; "))
	}
}

// proposals checks that all planned blocks were made.
func (j *judge) proposals() {
	if j.plan.Load.TxRate > 0 {
		return
	}
	planned := 0
	for _, e := range j.plan.Events {
		if e.Kind == scenario.Propose {
			planned++
		}
	}
	if made := len(j.o.Blocks); made != planned {
		j.breach("blocks made: %d, want the %d that the plan has", made, planned)
	}
}

// unknownBlocks checks that peers accepted only blocks that the orderer made.
func (j *judge) unknownBlocks() {
	var found []string
	for _, a := range j.o.Arrivals {
		if !j.made[a.ID] {
			found = append(found, fmt.Sprintf("peer %d accepted block %s at height %d, at %v", a.Peer, a.ID.Short(), a.Height, a.At))
		}
	}
	j.report("accepted blocks that the orderer did not make", found)
}

// agreement checks that no two peers have different blocks at the same height.
func (j *judge) agreement() {
	type position struct {
		height uint64
		peer   int
	}
	first := map[uint64]Arrival{} // by height: the first block seen there
	reported := map[position]bool{}
	var found []string
	see := func(peer int, height uint64, id block.ID) {
		f, ok := first[height]
		if !ok {
			first[height] = Arrival{Peer: peer, ID: id}
		} else if f.ID != id && !reported[position{height, peer}] {
			reported[position{height, peer}] = true
			found = append(found, fmt.Sprintf("at height %d peer %d has block %s, peer %d has %s", height, f.Peer, f.ID.Short(), peer, id.Short()))
		}
	}
	for _, a := range j.o.Arrivals {
		see(a.Peer, a.Height, a.ID)
	}
	for i, p := range j.o.Peers {
		if p.Height > 0 {
			see(i, p.Height, p.ID)
		}
	}
	j.report("different blocks at a height", found)
}

// heights checks that each peer accepts the blocks in order from the first on, and ends at the height of
// the last one. After a crash a peer may accept its last block again, since the block may not have been
// in its ledger yet.
func (j *judge) heights() {
	if len(j.o.Blocks) == 0 {
		return
	}
	var found []string
	last := make([]Arrival, len(j.o.Peers))
	for i := range last {
		last[i].Height = j.o.Blocks[0].Height - 1
	}
	for _, a := range j.o.Arrivals {
		before := &last[a.Peer]
		again := a.Height == before.Height && j.restarted(a.Peer, before.At, a.At)
		if a.Height != before.Height+1 && !again {
			found = append(found, fmt.Sprintf("peer %d accepted height %d at %v, after height %d at %v", a.Peer, a.Height, a.At, before.Height, before.At))
		}
		*before = a
	}
	for i, p := range j.o.Peers {
		if j.plan.Alive(i, j.o.End) && p.Height != last[i].Height {
			found = append(found, fmt.Sprintf("peer %d ended at height %d, but accepted height %d at %v", i, p.Height, last[i].Height, last[i].At))
		}
	}
	j.report("heights out of order", found)
}

// restarted says whether a peer went down and started again between two times.
func (j *judge) restarted(peer int, from, to time.Duration) bool {
	return slices.ContainsFunc(j.o.Peers[peer].Downtime, func(s Span) bool { return from <= s.From && s.To <= to })
}

// reach checks that all honest peers that the plan leaves running and connected have the tip at the end,
// and that they got it in time.
func (j *judge) reach() {
	live := make([]bool, len(j.o.Peers)) // by peer: it must have the tip
	var tip uint64
	for i, p := range j.o.Peers {
		if live[i] = j.plan.Reachable(i, j.o.End) && !j.plan.PeerPlans[i].Hostile; live[i] {
			tip = max(tip, p.Height)
		}
	}
	quiet := max(j.plan.Quiet(), j.o.Healed)
	for _, b := range j.o.Blocks {
		quiet = max(quiet, b.At)
	}
	reached := make([]time.Duration, len(j.o.Peers)) // by peer: when it accepted the tip
	for _, a := range j.o.Arrivals {
		if a.Height == tip && reached[a.Peer] == 0 {
			reached[a.Peer] = a.At
		}
	}
	within := j.plan.Checks.Reach.D()
	var behind, late []string
	for i, p := range j.o.Peers {
		switch {
		case !live[i]:
		case p.Height < tip:
			behind = append(behind, fmt.Sprintf("peer %d is at height %d", i, p.Height))
		case reached[i] > quiet+within:
			late = append(late, fmt.Sprintf("peer %d had it at %v", i, reached[i]))
		}
	}
	j.report(fmt.Sprintf("live peers without the tip, height %d, at the end, %v", tip, j.o.End), behind)
	j.report(fmt.Sprintf("the tip, height %d, came late: want it %v after the network was quiet, %v", tip, within, quiet), late)
}

// honest checks that no honest peer dropped another honest peer, or refused its shards.
func (j *judge) honest() {
	var found []string
	for _, d := range j.o.Drops {
		if j.hostile(d.Peer) || j.hostile(d.Dropped) {
			continue
		}
		found = append(found, fmt.Sprintf("peer %d dropped peer %d at %v: %s", d.Peer, d.Dropped, d.At, d.Why))
	}
	j.report("honest peers dropped", found)
	var refused []string
	for i, p := range j.o.Peers {
		if p.Forged > 0 && !j.hostile(i) {
			refused = append(refused, fmt.Sprintf("peer %d, %s", i, report.Count(p.Forged, "shard")))
		}
	}
	j.report("honest peers whose shards were refused as forged", refused)
}

// hostile says whether a peer is hostile at any time of the plan. An unknown peer (-1) is not.
func (j *judge) hostile(peer int) bool { return peer >= 0 && j.plan.PeerPlans[peer].Hostile }

// forgersDropped checks that peers were dropped if they sent more than two forged shards for each peer: at
// least one peer then received three, which exceed its limit of penalty points.
func (j *judge) forgersDropped() {
	dropped := map[int]bool{}
	for _, d := range j.o.Drops {
		dropped[d.Dropped] = true
	}
	var found []string
	for i, p := range j.o.Peers {
		if p.Forged > 2*len(j.o.Peers) && !dropped[i] {
			found = append(found, fmt.Sprintf("peer %d, %s", i, report.Count(p.Forged, "shard")))
		}
	}
	j.report("peers that sent forged shards and were not dropped", found)
}

// balance checks that the peers received no more bytes than were sent.
func (j *judge) balance() {
	if j.o.Sampled {
		return
	}
	var sent, received int64
	for _, p := range j.o.Peers {
		sent, received = sent+p.Sent, received+p.Received
	}
	if received > sent {
		j.breach("bytes: all peers received %d and sent %d: want no more received than sent", received, sent)
		return
	}
	var found []string
	for i, p := range j.o.Peers {
		if others := sent - p.Sent; p.Received > others {
			found = append(found, fmt.Sprintf("peer %d received %d, all others sent %d", i, p.Received, others))
		}
	}
	j.report("peers that received more bytes than all others sent", found)
}

// convergence checks how soon the membership converged, and how exact the estimates of its size are.
func (j *judge) convergence() {
	switch want := j.plan.Checks.Noticed.D(); {
	case want == 0 || 0 < j.o.Noticed && j.o.Noticed <= want:
	case j.o.Noticed == 0:
		j.breach("the membership had not converged at the end: want convergence within %v of a change", want)
	default:
		j.breach("the membership converged %v after a change: want at most %v", j.o.Noticed, want)
	}
	switch want, got := j.plan.Checks.Estimated, j.o.Estimated; {
	case want == 0 || got != nil && *got <= want:
	case got == nil:
		j.breach("a peer has no estimate of the network's size: want a relative error of at most %v", want)
	default:
		j.breach("the largest relative error of the estimates of the network's size is %v: want at most %v", *got, want)
	}
}

// bounds checks the scenario's bounds on figures. An unknown figure breaks its bound.
func (j *judge) bounds() {
	if len(j.o.Blocks) == 0 && j.plan.Load.TxRate == 0 { // proposals names it if there should be some
		return
	}
	r, c := j.o.Row(), j.plan.Checks
	j.txBounds(r.Txs)
	j.rejoinBound(r.Rejoins)
	for _, part := range bounded(r) {
		scope := ""
		if name := part.Part(); name != "" {
			scope = " (" + name + ")"
		}
		j.atMost("p99 of the latency"+scope, part.P99, millis(c.P99), " ms")
		j.atMost("the largest latency"+scope, part.Max, millis(c.Max), " ms")
		if part.Drift != nil {
			j.atMost("drift (the last quarter's p99 over the first's)"+scope, *part.Drift, Figure(c.Drift), "")
		}
		if want := Figure(c.Coverage); want != 0 && !(part.Coverage >= want) {
			j.breach("coverage by push%s is %v: want at least %v", scope, part.Coverage, want)
		}
	}
	j.atMost("redundancy (copies)", r.Redundancy, Figure(c.Redundancy), "")
	j.atMost("traffic received per peer and block", r.BytesPerPeer, Figure(c.Bytes), " bytes")
}

// atMost checks a figure against its bound; zero means no bound.
func (j *judge) atMost(name string, got, want Figure, unit string) {
	if want != 0 && !(got <= want) { // also true for an unknown figure (NaN)
		j.breach("%s is %v%s: want at most %v%s", name, got, unit, want, unit)
	}
}

func millis(d scenario.Duration) Figure { return Figure(d.D()) / Figure(time.Millisecond) }

// bounded returns the rows to which the bounds on latencies and coverage apply. These are the rows of each kind of
// blocks, without the rows of named classes of peers: a class has its own figures just because it differs.
func bounded(r Row) []Row {
	named := func(part Row) bool { return part.Class != "" && part.Class != scenario.OtherClass }
	if parts := slices.DeleteFunc(slices.Clone(r.Parts), named); len(parts) > 0 {
		return parts
	}
	return []Row{r}
}
