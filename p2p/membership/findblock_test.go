package membership

import (
	"testing"
	"time"
)

// Only one member has old blocks. Peers that need such a block find that member, whatever their neighbours are, and are
// disconnected afterwards.
func TestSoakNetworksFindOldBlocks(t *testing.T) { findOldBlocks(t, 50) }

func findOldBlocks(t *testing.T, size int) {
	archive := size * 2 / 3
	s := newSim(t, 7, size, few)
	s.run(time.Minute)
	for i, n := range s.nodes {
		info := Info{Addrs: []string{addrOf(i)}, Software: "sim", Height: 1000, Base: 900}
		if i == archive {
			info.Base = 1
		}
		n.core.Update(s.now, info)
	}
	s.run(time.Minute)
	tested := 0
	for i, n := range s.nodes {
		if i == archive || n.core.net.links[simKey(archive)] != nil {
			continue
		}
		tested++
		if n.core.FindBlock(s.now, 2000) {
			t.Fatalf("node %d has found a block that does not exist", i)
		}
		if !n.core.FindBlock(s.now, 950) || len(n.core.selection.holders) > 0 {
			t.Fatalf("node %d looks for members with a block that its neighbours have", i)
		}
		if !n.core.FindBlock(s.now, 5) {
			t.Fatalf("node %d has not found block 5", i)
		}
		s.settle(i)
		s.run(2 * time.Second)
		if n.core.net.links[simKey(archive)] == nil {
			t.Fatalf("node %d is not connected to the member that has block 5", i)
		}
		n.core.FindBlock(s.now, 950) // the archive has this block, too, and stays connected
		s.run(time.Minute)
		if n.core.net.links[simKey(archive)] == nil {
			t.Errorf("node %d has dropped the connection before it caught up", i)
		}
		n.core.FindBlock(s.now, 0)
		s.run(2 * time.Second)
		if n.core.net.links[simKey(archive)] != nil && !n.core.view.get(simKey(archive)).selected && s.links[pair(i, archive)] == i {
			t.Errorf("node %d is still connected after it has caught up", i)
		}
		if tested == 5 {
			return
		}
	}
	t.Fatalf("only %d nodes were tested", tested)
}
