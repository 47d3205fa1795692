package protocol

import (
	"testing"

	"grapevine/block"
	"grapevine/dissemination/message"
)

// A neighbour answers pulls from memory, also with blocks that it has deleted. A newcomer that took them could no longer begin at a
// snapshot, and would get no further. A peer that has to fetch all blocks takes what it can get.
func TestNewcomerIgnoresPulledBlocksThatTheSenderHasDeleted(t *testing.T) {
	for _, c := range []struct {
		base               uint64
		mayBeginAtSnapshot bool
		want               int
	}{{90, true, 0}, {1, true, 1}, {90, false, 1}} {
		p := New(Config{}, 1, start, block.Tip{})
		if c.mayBeginAtSnapshot {
			p.AllowSnapshot(1000, 1000)
		}
		p.PeerUp(start, "a", 100, c.base)
		p.Receive(start, "a", &message.Announce{Block: blockAt(1), HasIDList: true, Complete: true, Pulled: true}, warm)
		if got := appended(p); len(got) != c.want {
			t.Errorf("%+v: the peer appends the blocks %v", c, got)
		}
	}
}
