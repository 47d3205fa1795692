package fresh

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// engineInTree returns an engine of a large network with 30 neighbours, whose lazy push is due after 180 ms.
func engineInTree() *Engine {
	e := New(Config{}, 1, start, block.Tip{})
	e.SetMembers(1000)
	e.SetOrderers(message.Orderers{Peers: map[block.PublicKey]wire.PeerID{{}: "leader", {1}: "fellow"}})
	for _, p := range []wire.PeerID{"parent", "child", "backup", "leader", "fellow"} {
		e.PeerUp(start, p, 0)
	}
	for i := range 25 {
		e.PeerUp(start, wire.PeerID(fmt.Sprint(i)), 0)
	}
	e.SetPushTrees(func(message.Block, bool) (PushTree, bool) {
		return PushTree{Parent: "parent", Children: []wire.PeerID{"child"}, Backups: []wire.PeerID{"backup"}, Delay: 50 * time.Millisecond}, true
	})
	return e
}

// prefilled returns an announcement with all four transactions, of which the pool has the first.
func prefilled(n byte, txBytes int) announcement {
	a := ann(n, uint64(n), 1, 2, 3)
	a.PrefillIndexes, a.PrefillSizes = []uint32{0, 1, 2, 3}, slices.Repeat([]int{txBytes}, 4)
	return a
}

// announced returns who gets announcements with all four transactions, and who gets others.
func announced(e *Engine) (eager, lazy []wire.PeerID) {
	for _, s := range messages[*message.Announce](e.Effects()) {
		if len(s.Msg.PrefillIndexes) == 4 {
			eager = append(eager, s.To...)
		} else {
			lazy = append(lazy, s.To...)
		}
	}
	return eager, lazy
}

func TestSmallBlocksFollowTheirTree(t *testing.T) {
	e := engineInTree()
	for i, wantLazy := range []int{1 + e.fanout(), 1 + lazyFanout} { // the second block continues a stream
		now := 200 * i
		hear(e, at(now), "parent", prefilled(byte(i+1), 250))
		e.Tick(at(now + 179))
		if eager, lazy := announced(e); !slices.Equal(eager, []wire.PeerID{"child"}) || len(lazy) > 0 {
			t.Errorf("block %d goes to %v with its transactions and to %v without, want only the child", i+1, eager, lazy)
		}
		e.Tick(at(now + 180))
		if eager, lazy := announced(e); len(eager) > 0 || len(lazy) != wantLazy || lazy[0] != "backup" {
			t.Errorf("later block %d goes to %v with its transactions and to %v without, want none, and %d with the backup", i+1, eager, lazy, wantLazy)
		}
	}
}

func TestAnnouncementsThatLeaveTheTree(t *testing.T) {
	t.Run("a few bytes go to random neighbours, also those in the pool", func(t *testing.T) {
		e := engineInTree()
		hear(e, start, "parent", prefilled(1, maxFloodedBytes/4))
		if eager, _ := announced(e); len(eager) != e.fanout() {
			t.Errorf("sent to %v, want %d", eager, e.fanout())
		}
	})
	t.Run("an older peer floods", func(t *testing.T) {
		e := engineInTree()
		hear(e, start, "0", prefilled(1, 250))
		if eager, others := announced(e); len(eager) != 1 || len(others) != e.fanout() {
			t.Errorf("sent to %v and %v, want the child and %d", eager, others, e.fanout())
		}
	})
	t.Run("the lazy push comes first", func(t *testing.T) {
		e := engineInTree()
		hear(e, start, "0", ann(1, 1, 1, 2, 3))
		if fetches := messages[*message.Fetch](e.Effects()); len(fetches) != 1 {
			t.Errorf("%d requests, want one at once", len(fetches))
		}
		for _, want := range []int{1, 0} { // a repetition is not relayed
			hear(e, start, "parent", prefilled(1, 250))
			if eager, lazy := announced(e); len(eager) != want || len(lazy) > 0 {
				t.Errorf("sent to %v and %v, want %d", eager, lazy, want)
			}
		}
	})
}

// The other orderers get a block from the leader at once. They do not flood it, since their announcements would overtake the tree.
func TestOrderersPushSmallBlocks(t *testing.T) {
	e := engineInTree()
	e.Proposed(start, ann(1, 1).Block, slices.Repeat([]ProposedTx{{Arrived: at(-500), Size: 250, Routed: true}}, 4), Sending{})
	if eager, lazy := announced(e); !slices.Equal(eager, []wire.PeerID{"child", "fellow", "leader"}) || len(lazy) > 0 {
		t.Errorf("the producer sends to %v and %v, want the child and the orderers", eager, lazy)
	}
	e = engineInTree()
	e.SetPullHeaders(true)
	hear(e, start, "leader", prefilled(1, 250))
	if eager, lazy := announced(e); !slices.Equal(eager, []wire.PeerID{"child"}) || len(lazy) > 0 {
		t.Errorf("another orderer sends to %v and %v, want only the child", eager, lazy)
	}
}
