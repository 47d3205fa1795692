package node

import (
	"context"
	"maps"
	"sync"

	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// NameTag is the key of the tag that is displayed beside a member's peer ID.
const NameTag = p2p.NameTag

// ReservedTagPrefix begins the keys of the tags that a node sets for its own use.
const ReservedTagPrefix = p2p.ReservedTagPrefix

// CheckTags returns an error if a node would refuse the tags. A key, and the value of NameTag, has up to 32 lower-case letters, digits,
// dots, hyphens and underscores. A value has up to 255 bytes of text.
func CheckTags(tags map[string]string) error { return p2p.CheckTags(tags) }

// SetTags removes some of this node's tags, and then sets some. If the result is invalid, nothing changes: see Config.Tags. The
// change lasts until the node ends. SetTags never blocks. The latest tags are published at most once a second.
func (n *Node) SetTags(set map[string]string, remove ...string) error {
	return n.host.SetTags(set, remove...)
}

// Tags returns the tags of a member, which may be this node, or nil if none are known. Tags are the member's own claim. Keys that
// begin with ReservedTagPrefix are set by the member's node.
func (n *Node) Tags(p wire.PeerID) map[string]string { return n.host.Tags(p) }

// setTagsForClient is SetTags for the API. It returns the resulting tags.
func (n *Node) setTagsForClient(set map[string]string, remove []string) (map[string]string, error) {
	if err := n.SetTags(set, remove...); err != nil {
		return nil, err
	}
	return n.Tags(n.ID()), nil
}

// tagChanges has the changes that Config.OnTags has not had yet. It keeps only the latest tags of each member. So it has at most
// one entry for each member in the table, and one for each member whose tags OnTags knows.
type tagChanges struct {
	onTags  func(wire.PeerID, map[string]string) // Config.OnTags
	mu      sync.Mutex
	pending map[wire.PeerID]map[string]string // guarded by mu
	known   map[wire.PeerID]bool              // guarded by mu; the members whose latest delivered tags are not empty
	added   chan struct{}                     // has an element after add
}

func newTagChanges(onTags func(wire.PeerID, map[string]string)) *tagChanges {
	return &tagChanges{onTags: onTags, pending: map[wire.PeerID]map[string]string{}, known: map[wire.PeerID]bool{}, added: make(chan struct{}, 1)}
}

// add is told of each change of a member's tags, this node's included. It runs in the host's loop, and must not block.
func (c *tagChanges) add(p wire.PeerID, tags map[string]string) {
	if c.onTags == nil {
		return
	}
	c.mu.Lock()
	if len(tags) > 0 || c.known[p] {
		c.pending[p] = maps.Clone(tags)
	} else {
		delete(c.pending, p)
	}
	c.mu.Unlock()
	select {
	case c.added <- struct{}{}:
	default:
	}
}

// take removes and returns all pending changes.
func (c *tagChanges) take() map[wire.PeerID]map[string]string {
	c.mu.Lock()
	defer c.mu.Unlock()
	out := c.pending
	c.pending = map[wire.PeerID]map[string]string{}
	for p, tags := range out {
		if c.known[p] = true; len(tags) == 0 {
			delete(c.known, p)
		}
	}
	return out
}

// deliver calls onTags for each change.
func (c *tagChanges) deliver(ctx context.Context) error {
	for await(ctx, c.added) {
		for p, tags := range c.take() {
			if ctx.Err() == nil {
				c.onTags(p, tags)
			}
		}
	}
	return nil
}
