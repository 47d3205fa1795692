package p2p

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/internal/test/testkit"
	"grapevine/p2p/membership"
	"grapevine/p2p/wire"
)

func TestUsersTagsAreChecked(t *testing.T) {
	many := map[string]string{}
	for i := range maxTags + 1 {
		many[fmt.Sprint(i)] = ""
	}
	long := strings.Repeat("x", 255)
	h := listen(t, 1, func(c *Config) { c.Tags = map[string]string{"a": "b"} })
	defer h.Close()
	for _, c := range []struct {
		tags map[string]string
		says string
	}{
		{map[string]string{"grapevine.app": "1"}, "reserved"},
		{map[string]string{"Role": "1"}, "lower-case"},
		{map[string]string{"role": "a\nb"}, "control characters"},
		{map[string]string{"role": long + "x"}, "256 bytes"},
		{map[string]string{"x": long, "y": long}, "514 bytes"},
		{many, "18 tags"},
		{map[string]string{"name": "rysbZpP2"}, "peer ID"},
		{map[string]string{"name": "a) is b (c"}, "peer ID"},
		{map[string]string{"name": ""}, "peer ID"},
	} {
		if err := h.SetTags(c.tags); err == nil || !strings.Contains(err.Error(), c.says) {
			t.Errorf("%v: error %v, want one with %q", c.tags, err, c.says)
		}
	}
	if h.SetTags(nil, "grapevine.app") == nil || h.SetReservedTag("role", "1") == nil {
		t.Error("the user's tags and the reserved ones are not kept apart")
	}
	if got := h.Tags(h.ID()); !maps.Equal(got, map[string]string{"a": "b"}) {
		t.Errorf("refused changes have left %v", got)
	}
}

// The loop reads the tags of all members for each list of members. So their text must be examined when it arrives, and not then.
func TestTagsAreMadePrintableOnce(t *testing.T) {
	h := listen(t, 1, func(*Config) {})
	defer h.Close()
	allocations := func(value, want string) float64 {
		e := membership.TagsChanged{Key: block.PublicKey{2}, Tags: []membership.Tag{{Key: "a", Value: value}}}
		h.onTagsChanged(e)
		p := PeerIDFromKey(e.Key)
		if got := h.Tags(p)["a"]; got != want || e.Tags[0].Value != value {
			t.Errorf("%q is shown as %q, and the signed set has %q", value, got, e.Tags[0].Value)
		}
		return testing.AllocsPerRun(100, func() { h.Tags(p) })
	}
	if plain, odd := allocations("ab", "ab"), allocations("a\u202eb", "a\ufffdb"); odd > plain {
		t.Errorf("%v allocations for each read, and %v with a plain value", odd, plain)
	}
}

// The largest tags of a user and of the node fit into one set.
func TestLargestTagsFit(t *testing.T) {
	inBubble(t, func(t *testing.T, p *packets) {
		a := listen(t, 1, p.at(1))
		for i := range maxTags {
			key := fmt.Sprintf("%s%02d", ReservedTagPrefix, i)
			value := strings.Repeat("x", maxTagBytes/maxTags-len(key))
			if a.SetReservedTag(key, value) != nil || a.SetTags(map[string]string{strings.ReplaceAll(key, ".", "-"): value}) != nil {
				t.Fatalf("tag %d is refused", i)
			}
		}
		b := listen(t, 2, p.at(2, bootstrap(a)))
		synctest.Wait()
		defer a.start().stop(t)
		defer b.start().stop(t)
		testkit.Wait(t, "all tags arrive", func() bool { return len(b.Tags(a.ID())) == 2*maxTags })
	})
}

// Two hosts change their tags as fast as they can, beside one of the previous protocol version. Nobody is charged, and the older
// host has the others as alive.
func TestTagsBesideAnOlderPeer(t *testing.T) {
	inBubble(t, func(t *testing.T, p *packets) {
		a := listen(t, 1, p.at(1, func(c *Config) { c.Tags = map[string]string{"name": "alice"} }))
		b, old := listen(t, 2, p.at(2, bootstrap(a))), listen(t, 3, p.at(3, bootstrap(a)))
		old.versionHigh = VersionTags - 1
		synctest.Wait()
		for _, n := range []*node{a, b, old} {
			defer n.start().stop(t)
		}
		for i := range 1000 {
			for _, n := range []*node{a, b} {
				if err := n.SetReservedTag("grapevine.count", fmt.Sprint(i)); err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(20 * time.Millisecond)
		}
		time.Sleep(2 * time.Second)
		want := map[string]string{"name": "alice", "grapevine.count": "999"}
		if m := b.Member(a.ID()); !maps.Equal(m.Tags, want) || m.Name != "alice" {
			t.Errorf("the member has the name %q and the tags %v, want %v", m.Name, m.Tags, want)
		}
		if m := old.Member(a.ID()); m.State != "alive" || m.Tags != nil {
			t.Errorf("the older peer has the member as %s, with the tags %v", m.State, m.Tags)
		}
		for _, n := range []*node{a, b, old} {
			if strings.Contains(n.logs.String(), "peer penalized") {
				t.Errorf("a peer was charged:\n%s", n.logs)
			}
		}
	})
}

func signedTags(a *node, owner int, tags ...membership.Tag) *membership.TagSet {
	s := &membership.TagSet{Owner: testKey(owner).Public(), Version: 1, Tags: tags}
	s.Signature = testKey(owner).Sign(block.DomainTags, a.cfg.Network.ID, s.Content())
	return s
}

func TestOnlyRequestedTagsAreVerified(t *testing.T) {
	withStranger(t, func(t *testing.T, a *node, s *stranger) {
		s.greet()
		l, forged := a.table.neighbourLinks()[0], signedTags(a, 3)
		forged.Version++
		raw := membership.Encode(&membership.Tags{Sets: []*membership.TagSet{signedTags(a, 4), forged}})
		l.requestedTags.Store(1)
		if a.onMembership(l, raw); strings.Contains(a.logs.String(), "peer penalized") {
			t.Error("a set was verified that was not requested")
		}
		l.requestedTags.Store(2)
		a.onMembership(l, raw)
		a.logs.awaitLine(t, "peer penalized", "forged", "tags of")
	})
}

// Others' tags are claims: a name that could mislead is no name, and invisible characters are replaced.
func TestOthersTagsAreSanitized(t *testing.T) {
	h := listen(t, 1, nil)
	defer h.Close()
	other := wire.PeerID(peerID(2))
	for name, want := range map[string]string{"bob": "bob", "rysbZpP2": "", peerID(3): "", "bob (leader)": "", "b\u202eob": "", "bоb": ""} {
		h.onTagsChanged(membership.TagsChanged{Key: testKey(2).Public(), Tags: []membership.Tag{{Key: "name", Value: name}}})
		if got := h.Name(other); got != want || strings.Contains(h.Tags(other)["name"], "\u202e") {
			t.Errorf("the tag %q gives the name %q and the tags %q", name, got, h.Tags(other))
		}
	}
}
