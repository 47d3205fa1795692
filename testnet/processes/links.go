package processes

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"grapevine/internal/p2p/emulation"
	"grapevine/internal/p2p/link"
	"grapevine/testnet/scenario"
)

// links computes the emulated links from a plan and its events so far, by the rules of the other worlds.
type links struct {
	plan   *scenario.Plan
	faults []peerFaults  // by peer
	now    time.Duration // of the last event
}

// peerFaults is what faults do to one peer's link. The zero value is a sound link.
type peerFaults struct {
	side  int
	loss  float64
	rate  scenario.Rate
	delay time.Duration
}

func newLinks(plan *scenario.Plan) *links {
	return &links{plan: plan, faults: make([]peerFaults, plan.Peers)}
}

// apply records an event. The plan itself knows the faults between two peers.
func (l *links) apply(e scenario.Event) {
	l.now = e.At
	for _, i := range e.Peers {
		f := &l.faults[i]
		switch e.Kind {
		case scenario.Partition:
			f.side = e.Fault + 1
		case scenario.Heal:
			f.side = 0
		case scenario.SetLoss:
			f.loss = e.Loss
		case scenario.SetRate:
			f.rate = e.Rate
		case scenario.SetDelay:
			f.delay = e.Delay
		}
	}
}

// fill writes the links into a table.
func (l *links) fill(t *emulation.Table) {
	for i := range t.Peers {
		planned, faults := l.plan.PeerPlans[i].Link, l.faults[i]
		t.SetLink(i, link.Link{
			Up:      int64(cmp.Or(faults.rate, planned.Up)),
			Down:    int64(cmp.Or(faults.rate, planned.Down)),
			Latency: planned.Latency.D(),
			Jitter:  planned.Jitter.D(),
			Loss:    planned.Loss,
			Queue:   cmp.Or(planned.Queue.D(), link.DefaultQueue),
			Side:    faults.side,
		})

		p := &t.Peers[i]
		p.From = nil
		for from := range t.Peers {
			p.From = append(p.From, l.path(from, i))
		}
	}
}

func (l *links) path(from, to int) link.Path {
	sender, receiver := l.faults[from], l.faults[to]
	between := l.plan.LinkFault(from, to, l.now)
	arrives := (1 - l.plan.PeerPlans[to].Loss) * (1 - sender.loss) * (1 - receiver.loss) * (1 - between.Loss)
	return link.Path{
		Delay: l.plan.Latency(from, to) + max(sender.delay, receiver.delay, between.Delay),
		Loss:  1 - arrives,
		IsCut: sender.side != receiver.side || between.Cut,
	}
}

// createLinks gives the network the plan's links, before any peer starts.
func (w *world) createLinks(ctx context.Context) error {
	w.links = newLinks(w.plan)
	w.out.LinkRate = w.plan.LinkRate()

	describe := func(i int) (id, listen string) { return w.net.Peers[i].ID, w.net.Peers[i].Listen[0] }
	if err := w.dir.Create(w.plan.Peers, describe); err != nil {
		return err
	}
	_, err := w.dir.Change(ctx, w.links.fill)
	return err
}

// checkOnLinks returns an error if the run has links, and one of these running peers ignores them.
func (w *world) checkOnLinks(peers []int) error {
	if w.links == nil {
		return nil
	}
	for _, i := range peers {
		if _, isOnLink := w.dir.State(i); !isOnLink {
			return fmt.Errorf("peer %d ignores its link: %s must be of release 0.7.0 or later", i, w.net.Binary)
		}
	}
	return nil
}

// warnOfLateness calls warn, unless it is nil, if the machine has not kept up with the links.
func (w *world) warnOfLateness(warn func(string)) {
	var total emulation.Counts
	for i := range w.plan.Peers {
		state, _ := w.dir.State(i)
		total.Add(state.Total)
	}
	if message := total.Warning(); message != "" && warn != nil {
		warn(message)
	}
}

// isCutOff reports whether a partition separates a running peer from the orderers.
func (w *world) isCutOff(peer int) bool {
	return w.links != nil && !w.plan.Reachable(peer, w.schedule.Now())
}
