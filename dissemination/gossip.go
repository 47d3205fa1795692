package dissemination

import (
	"cmp"
	"time"

	"grapevine/dissemination/fresh"
	"grapevine/internal/text/logline"
	"grapevine/p2p/wire"
)

// Gossip has the settings of push and pull that can change while a driver runs. Mode, Fanout and PullEvery are those of
// fresh.Config, and Log is Config.LogGossip.
type Gossip struct {
	Mode      fresh.Mode
	Fanout    int
	PullEvery time.Duration
	Log       bool
}

// gossipOf returns the settings with which a driver begins.
func gossipOf(cfg Config) *Gossip {
	f := cfg.Protocol.Fresh
	return &Gossip{Mode: f.Mode, Fanout: f.Fanout, PullEvery: f.PullEvery, Log: cfg.LogGossip}
}

// Gossip returns the settings of push and pull that are in force.
func (d *Driver) Gossip() Gossip { return *d.gossip.Load() }

// SetGossip replaces the settings of push and pull, for all blocks that arrive after the call. It returns an error, and
// changes nothing, if a setting is invalid.
func (d *Driver) SetGossip(g Gossip) error {
	err := fresh.Config{Mode: g.Mode, Fanout: g.Fanout, PullEvery: g.PullEvery}.Validate()
	if err != nil {
		return err
	}

	if before := d.gossip.Swap(&g); g != *before {
		d.post(func(l *loop, now time.Time) { l.setGossip(now, d.Gossip()) }) // of concurrent calls, the last swap counts
	}
	return nil
}

// setGossip applies new settings. Its line in the log separates the blocks that have followed the old ones.
func (l *loop) setGossip(now time.Time, g Gossip) {
	l.core.SetGossip(now, g.Mode, g.Fanout, g.PullEvery)
	l.setGossipLog(g.Log)
	l.log.Info(logline.GossipChanged,
		"mode", g.Mode, "fanout", g.Fanout, "pull_every", cmp.Or(g.PullEvery, fresh.DefaultPullEvery), "log_gossip", g.Log)
}

// setGossipLog turns the log of pushes and pulls on or off.
func (l *loop) setGossipLog(on bool) {
	switch {
	case !on:
		l.gossipLog = nil
	case l.gossipLog == nil:
		l.gossipLog = &gossipLog{log: l.log, blocks: l.blocks, asked: map[wire.PeerID]askedNeighbour{}}
	}
}
