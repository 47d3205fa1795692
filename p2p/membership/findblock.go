package membership

import (
	"maps"
	"slices"
	"time"

	"grapevine/block"
)

// Members may delete old blocks, and publish in their records which blocks they have. A peer that is behind can need a block that none
// of its neighbours has any more. Then the core also selects members that have the block.

// maxHolders is the maximum number of members that are selected because they have a block (a guess: one may be slow).
const maxHolders = 2

// FindBlock sets the height of the block that this peer needs next; zero means that it needs none. The core connects to members with
// this block, unless a neighbour has it. Found reports whether any member has the block.
func (c *Core) FindBlock(now time.Time, height uint64) (found bool) {
	return !c.left && c.selection.findBlock(now, height)
}

func (sel *selector) findBlock(now time.Time, height uint64) bool {
	sel.neededBlock = height
	found := slices.ContainsFunc(sel.view.order, sel.hasNeededBlock)
	isConnected := slices.ContainsFunc(sel.view.order, func(m *member) bool { return m.linked && sel.hasNeededBlock(m) })
	needsHolder := found && !isConnected
	releasesHolders := height == 0 && len(sel.holders) > 0
	if needsHolder || releasesHolders {
		sel.selectSoon(now)
	}
	return found
}

// hasNeededBlock reports whether another member has the block that this peer needs.
func (sel *selector) hasNeededBlock(m *member) bool {
	height := sel.neededBlock
	return height > 0 && sel.eligible(m) && m.Base <= height && height <= m.Height
}

// selectHolders selects members that have the block that this peer needs. They stay selected as long as they have the next needed block.
func (sel *selector) selectHolders(want map[block.PublicKey]Contact) {
	maps.DeleteFunc(sel.holders, func(k block.PublicKey, _ bool) bool {
		m := sel.view.get(k)
		return m == nil || !sel.hasNeededBlock(m) || m.unreachable()
	})
	var others []*member
	for _, m := range sel.view.order {
		if !sel.hasNeededBlock(m) || sel.holders[m.Owner] {
			continue
		}
		if m.linked {
			others = nil
			break
		}
		if !m.unreachable() {
			others = append(others, m)
		}
	}
	for len(others) > 0 && len(sel.holders) < maxHolders {
		i := sel.rng.IntN(len(others))
		sel.holders[others[i].Owner] = true
		others = slices.Delete(others, i, i+1)
	}
	for k := range sel.holders {
		want[k] = Contact{Key: k}
	}
}
