package membership

import (
	"slices"
	"testing"
	"time"

	"grapevine/internal/test/testkit"
)

func TestHeldMemberStaysConnectedUntilItsLastRelease(t *testing.T) {
	testkit.Slow(t)
	s := newSim(t, 7, 25, few)
	s.run(time.Minute)
	const asker = 5
	core := s.nodes[asker].core
	others := core.view.filter(func(m *member) bool { return m != core.view.self && !m.linked })
	far := slices.MaxFunc(others, func(a, b *member) int { return compareKeys(a.Owner, b.Owner) })

	if core.Hold(s.now, simKey(99)) != nil || core.Hold(s.now, simKey(asker)) != nil {
		t.Error("an unknown member, or the peer itself, can be held")
	}
	first, second := core.Hold(s.now, far.Owner), core.Hold(s.now, far.Owner)
	s.settle(asker)
	first(s.now)
	for second := range 120 {
		if s.run(time.Second); !far.linked {
			t.Fatalf("the held member is not connected after %d s", second+1)
		}
	}

	second(s.now)
	s.settle(asker)
	s.run(lingerFor + time.Second)
	if len(core.selection.holds) > 0 || core.selection.wanted[far.Owner] && !far.selected {
		t.Error("the member is still held")
	}
}
