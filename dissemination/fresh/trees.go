package fresh

import (
	"slices"
	"time"

	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// SetTrees sets the function that chooses the receivers of a coded block's announcement by the trees of its shards. If the function
// reports false, or Config.Fanout is set, the receivers are random.
func (e *Engine) SetTrees(targets func(now time.Time, b message.Block) ([]wire.PeerID, bool)) {
	e.treeTargets = targets
}

// alongTrees returns the receivers of an announcement that follows the trees, and reports whether it does.
func (e *Engine) alongTrees(b *entry, from wire.PeerID) ([]wire.PeerID, bool) {
	if e.treeTargets == nil || e.cfg.Fanout > 0 || !b.asShards || from == "" {
		return nil, false
	}
	to, ok := e.treeTargets(b.facts.FirstSeen, b.block)
	return slices.DeleteFunc(to, func(p wire.PeerID) bool { return p == from }), ok
}
