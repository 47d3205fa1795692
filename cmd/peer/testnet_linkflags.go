package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"grapevine/internal/p2p/emulation"
	"grapevine/internal/p2p/link"
	"grapevine/internal/text/actionlog"
	"grapevine/internal/text/amount"
	"grapevine/testnet/local"
)

// The bounds of a link's values, which are those of scenarios.
const (
	minLinkRate  = 1e3
	maxLinkRate  = 100e9
	maxLinkDelay = 10 * time.Second
)

// linkFlags has a change of a link for each flag that was given.
type linkFlags struct {
	changes  []func(*link.Link)
	given    []string // describes each change
	hasQueue bool
	isForUp  bool
}

func addLinkFlags(flags *pflag.FlagSet) *linkFlags {
	f := new(linkFlags)
	flags.Func("latency", "emulated links: one-way `duration` between two peers, such as 50ms", f.setLatency)
	flags.Func("jitter", "emulated links: longest random `duration` that is added to a packet's latency, such as 10ms", f.setJitter)
	flags.Func("bandwidth", "emulated links: `rate` of each peer, such as 20mbit, or 20mbit,100mbit for upload and download", f.setBandwidth)
	flags.Func("loss", "emulated links: `share` of the packets to a peer that are lost, such as 0.01 or 1%", f.setLoss)
	flags.Func("queue", "emulated links: longest `duration` that a packet waits for a busy link; at first "+link.DefaultQueue.String()+", or more on narrow links", f.setQueue)
	return f
}

func (f *linkFlags) add(description string, change func(*link.Link)) {
	f.given = append(f.given, description)
	f.changes = append(f.changes, change)
}

func (f *linkFlags) setLatency(text string) error {
	latency, err := parseLinkDelay(text, 0)
	if err != nil {
		return err
	}
	f.add("latency "+latency.String(), func(l *link.Link) { l.Latency = latency })
	return nil
}

func (f *linkFlags) setJitter(text string) error {
	jitter, err := parseLinkDelay(text, 0)
	if err != nil {
		return err
	}
	f.add("jitter "+jitter.String(), func(l *link.Link) { l.Jitter = jitter })
	return nil
}

func (f *linkFlags) setQueue(text string) error {
	queue, err := parseLinkDelay(text, time.Millisecond)
	if err != nil {
		return err
	}
	f.hasQueue = true
	f.add("queue "+queue.String(), func(l *link.Link) { l.Queue = queue })
	return nil
}

func (f *linkFlags) setLoss(text string) error {
	loss, err := amount.ParseShare(text)
	if err != nil || loss == 1 {
		return errors.New("want 0 to less than 1, or 0% to less than 100%; peer testnet cut loses all packets")
	}
	f.add("loss "+amount.FormatShare(loss), func(l *link.Link) { l.Loss = loss })
	return nil
}

func (f *linkFlags) setBandwidth(text string) error {
	upText, downText, hasBoth := strings.Cut(text, ",")
	if !hasBoth {
		downText = upText
	}

	up, err := parseLinkRate(upText)
	if err != nil && hasBoth {
		return fmt.Errorf("a comma separates upload and download, and a fraction needs a point: %w", err)
	}
	if err != nil {
		return err
	}
	down, err := parseLinkRate(downText)
	if err != nil {
		return err
	}
	f.add("bandwidth "+text, func(l *link.Link) { l.Up, l.Down = up, down })
	return nil
}

func parseLinkDelay(text string, least time.Duration) (time.Duration, error) {
	d, err := amount.ParseDuration(text)
	if err != nil || d < least || d > maxLinkDelay {
		return 0, fmt.Errorf("want %v to %v, such as 50ms", least, maxLinkDelay)
	}
	return d, nil
}

func parseLinkRate(text string) (int64, error) {
	rate, err := amount.Rates.Parse(text)
	if err != nil {
		return 0, err
	}
	if rate < minLinkRate || rate > maxLinkRate {
		return 0, fmt.Errorf("want %s to %s, such as 20mbit", amount.Rates.Format(minLinkRate), amount.Rates.Format(maxLinkRate))
	}
	return rate, nil
}

// apply changes the links of some peers.
func (f *linkFlags) apply(t *emulation.Table, peers []int) {
	for _, i := range peers {
		t.SetLink(i, f.changed(t.Peers[i].Link))
	}
}

// changed returns a link with the flags' values. A queue that has its default follows the bandwidth. Only up lengthens it, for the
// handshakes.
func (f *linkFlags) changed(l link.Link) link.Link {
	hasDefaultQueue := !f.hasQueue && l.Queue == defaultQueue(l)
	for _, change := range f.changes {
		change(&l)
	}

	mayFollow := f.isForUp || defaultQueue(l) < l.Queue
	if hasDefaultQueue && mayFollow {
		l.Queue = defaultQueue(l)
	}
	return l
}

// defaultQueue returns a queue that holds a few full packets, also on a narrow link. Otherwise handshakes lose most of theirs.
func defaultQueue(l link.Link) time.Duration {
	return min(max(link.DefaultQueue, l.BurstTime().Round(time.Millisecond)), maxLinkDelay)
}

// prepare gives a stopped testnet the links of the flags, if any was given. Healing returns to these links.
func (f *linkFlags) prepare(ctx context.Context, testnetDir string, n *local.Network) error {
	if len(f.changes) == 0 {
		return nil
	}
	dir := emulation.Dir(testnetDir)
	describe := func(i int) (id, listen string) { return n.Peers[i].ID, n.Peers[i].Listen[0] }
	if err := dir.Create(len(n.Peers), describe); err != nil {
		return err
	}

	f.isForUp = true
	t, err := dir.Change(ctx, func(t *emulation.Table) {
		t.Usual = f.changed(t.Usual)
		f.apply(t, n.All())
	})
	if err != nil {
		return err
	}

	action := f.action(n.All())
	action.Sides = t.Sides()
	return actionlog.Record(testnetDir, action)
}

// action describes the change of some peers' links.
func (f *linkFlags) action(peers []int) actionlog.Action {
	return actionlog.Action{Kind: actionlog.Link, Peers: peers, Detail: strings.Join(f.given, ", ")}
}
