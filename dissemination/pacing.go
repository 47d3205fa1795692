package dissemination

import (
	"sync"
	"time"

	"grapevine/internal/ordering/cutting"
)

// pacing is the copy of the core's view of the network that this peer's orderer reads.
type pacing struct {
	*env

	mu      sync.Mutex
	view    cutting.Network // guarded by mu
	changed chan struct{}   // guarded by mu; nil: nobody waits
}

// Peers returns the view of the other peers by which an orderer paces its blocks.
func (d *Driver) Peers() cutting.Peers { return d.pacing }

// Network implements cutting.Peers.
func (p *pacing) Network() cutting.Network {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.view
}

// Changed implements cutting.Peers.
func (p *pacing) Changed() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.changed == nil {
		p.changed = make(chan struct{})
	}
	return p.changed
}

// Poll implements cutting.Peers. It does nothing if the loop's queue is full, since the orderer polls again.
func (p *pacing) Poll() {
	p.tryPost(func(l *loop, now time.Time) { l.core.PollAll(now); l.updatePacing(now) })
}

// updatePacing copies the core's view of the network, if this peer is an orderer.
func (l *loop) updatePacing(now time.Time) {
	if !l.isOrderer {
		return
	}
	view, p := l.core.Network(now), l.pacing
	p.mu.Lock()
	defer p.mu.Unlock()
	if view != p.view && p.changed != nil {
		close(p.changed)
		p.changed = nil
	}
	p.view = view
}
