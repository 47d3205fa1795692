package dissemination

import (
	"maps"
	"slices"
	"sync"

	"grapevine/p2p/wire"
)

// perPeer holds a value for each peer, which is zero at first. Zero values take no memory. It is safe for concurrent use.
type perPeer[T comparable] struct {
	mu     sync.Mutex
	byPeer map[wire.PeerID]T // guarded by mu
}

// update calls fn with a peer's value, and returns the new value.
func (p *perPeer[T]) update(id wire.PeerID, fn func(*T)) T {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.byPeer == nil {
		p.byPeer = map[wire.PeerID]T{}
	}
	var zero T
	v := p.byPeer[id]
	fn(&v)
	if p.byPeer[id] = v; v == zero {
		delete(p.byPeer, id)
	}
	return v
}

func (p *perPeer[T]) get(id wire.PeerID) T {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.byPeer[id]
}

func (p *perPeer[T]) set(id wire.PeerID, v T) { p.update(id, func(old *T) { *old = v }) }

func (p *perPeer[T]) forget(id wire.PeerID) { p.set(id, *new(T)) }

// list returns the peers whose values are not zero, in ascending order.
func (p *perPeer[T]) list() []wire.PeerID {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Sorted(maps.Keys(p.byPeer))
}
