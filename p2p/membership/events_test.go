package membership

import (
	"errors"
	"slices"
	"testing"
	"time"
)

func (s *sim) tell(i int, name string) {
	s.t.Helper()
	if err := s.nodes[i].core.Broadcast(s.now, Event{Name: name}); err != nil {
		s.t.Fatal(err)
	}
	s.settle(i)
}

// missed counts the live nodes that have not received these events exactly once.
func (s *sim) missed(names ...string) (missed int) {
	for _, n := range s.nodes {
		var heard []string
		for _, h := range n.heard {
			heard = append(heard, h.Name)
		}
		slices.Sort(heard)
		if n.alive && !slices.Equal(heard, names) {
			missed++
		}
	}
	return missed
}

// An event reaches all members once, also with message loss, and none that joins later.
func TestLargeEventsReachAllOnce(t *testing.T) {
	for size, tune := range map[int]func(*Config){7: nil, 40: few} { // full mesh, and partial view
		s := acquainted(t, 1, size, tune)
		s.run(time.Second)
		s.cut = func(int, int) bool { return s.rng.Float64() < 0.1 }
		s.tell(0, "a")
		s.tell(0, "b")
		s.tell(size-1, "c")
		begun := s.now
		for s.missed("a", "b", "c") > 0 {
			if s.run(100 * time.Millisecond); s.now.Sub(begun) > 10*time.Second {
				t.Fatalf("of %d nodes %d have not received each event once", size, s.missed("a", "b", "c"))
			}
		}
		t.Logf("%d nodes: all have received the events after %v", size, s.now.Sub(begun))
		s.restart(1)
		s.nodes[1].heard = nil
		s.run(2 * eventLifetime)
		if heard := s.nodes[1].heard; len(heard) > 0 {
			t.Errorf("a node that joined later received %v", heard)
		}
		s.nodes[1].heard = s.nodes[2].heard
		s.tell(1, "d")
		s.run(10 * time.Second)
		if n := s.missed("a", "b", "c", "d"); n > 0 {
			t.Errorf("%d nodes have not received each event once, a minute later", n)
		}
	}
}

// A member can broadcast as many events as its record can hold until all have received it.
func TestEventsAreBounded(t *testing.T) {
	c := newCore(1)
	for i := range MaxEvents {
		if err := c.Broadcast(start, Event{Name: "x", Payload: make([]byte, 10+i)}); err != nil {
			t.Fatal(err)
		}
	}
	if err := c.Broadcast(start.Add(eventLifetime-1), Event{Name: "x"}); !errors.Is(err, ErrTooManyEvents) {
		t.Errorf("more than %d events: %v", MaxEvents, err)
	}
	if err := c.Broadcast(start.Add(eventLifetime), Event{Name: "x", Payload: make([]byte, MaxEvent)}); err == nil || errors.Is(err, ErrTooManyEvents) {
		t.Errorf("an event one byte too long: %v", err)
	}
	for i := range 2 {
		if err := c.Broadcast(start.Add(eventLifetime), Event{Name: "x", Payload: make([]byte, MaxEvent-1)}); err != nil {
			t.Fatal(i, err)
		}
	}
	if err := c.Broadcast(start.Add(eventLifetime), Event{Name: "x"}); !errors.Is(err, ErrTooManyEvents) {
		t.Errorf("more bytes than a record keeps: %v", err)
	}
	if err := c.view.self.Check(); err != nil {
		t.Error(err)
	}
}

// Events of a member above its quota are ignored.
func TestEventsHaveAQuota(t *testing.T) {
	c, liar := newCore(1), simKey(7)
	c.PeerUp(start, liar, addrOf(7))
	now, heard := start.Add(eventLifetime), 0
	for v := range uint64(100) {
		r := &Record{Owner: liar, Version: v + 1, LastEvent: v, Anchor: anchor{1}}
		if v > 0 {
			r.Events = []Event{{Name: "x"}}
		}
		c.Receive(now, liar, &Delta{Records: []*Record{r}})
	}
	for _, e := range c.Effects() {
		if _, ok := e.(EventReceived); ok {
			heard++
		}
	}
	if heard != 2*MaxEvents {
		t.Errorf("%d of 99 events at once were delivered, want %d", heard, 2*MaxEvents)
	}
	if c.reap(now.Add(eventLifetime)); len(c.events.quotas) > 0 {
		t.Error("quotas are kept for ever")
	}
}

// In a large network records contain events for longer. A member that restarts does not get them again.
func TestOldEventsAreNotDeliveredAfterAStart(t *testing.T) {
	c := known(2000, nil) // with so many members records are renewed only after 40 s
	c.PeerUp(start, simKey(2001), addrOf(1))
	for i, wait := range []time.Duration{eventLifetime + 39*time.Second, eventLifetime + 41*time.Second} {
		told := simKey(3000 + i)
		c.PeerUp(start, told, addrOf(2))
		c.Effects()
		r := &Record{Owner: told, Version: 1, LastEvent: uint64(start.UnixMilli()), Events: []Event{{Name: "x"}}, Anchor: anchor{1}}
		c.Receive(start.Add(wait), told, &Delta{Records: []*Record{r}})
		heard := slices.ContainsFunc(c.Effects(), func(e Effect) bool { _, is := e.(EventReceived); return is })
		if heard != (i > 0) {
			t.Errorf("after %v a new member's event is delivered: %v", wait, heard)
		}
	}
}

// An event of a tentative member is delivered once, when the member is verified. If the member has raised its
// incarnation since, the event is the same, unless the member has restarted.
func TestEventsOfTentativeMembersAreDeliveredLater(t *testing.T) {
	c, other := newCore(1), simKey(7)
	now := start.Add(eventLifetime + minUpdate)
	c.PeerUp(now, simKey(8), addrOf(8))
	heard := func() (names string) {
		for _, e := range c.Effects() {
			if h, ok := e.(EventReceived); ok {
				names += h.Name
			}
		}
		return names
	}
	for _, step := range []struct {
		incarnation, version, told uint64
		events, want               string
		meets                      bool
	}{
		{1, 1, 1, "a", "", false},
		{1, 2, 2, "ab", "", false},
		{1, 2, 2, "ab", "ab", true},
		{1, 3, 3, "abc", "c", false},
		{2, 1, 4, "abcd", "d", false}, // its incarnation was raised without a restart
		{3, 1, 9, "a", "a", false},    // restarted: another event of the same name
		{3, 2, 9, "", "", false},
	} {
		r := &Record{Owner: other, Incarnation: step.incarnation, Version: step.version, LastEvent: uint64(start.UnixMilli()) + step.told, Anchor: anchor{1}}
		for _, name := range step.events {
			r.Events = append(r.Events, Event{Name: string(name)})
		}
		c.Receive(now, simKey(8), &Delta{Records: []*Record{r}})
		if step.meets {
			c.PeerUp(now, other, addrOf(7))
		}
		if got := heard(); got != step.want {
			t.Errorf("%+v: delivered %q, want %q", step, got, step.want)
		}
	}
}

// However many events are broadcast at once, no neighbour gets more messages than its rate limit allows.
func TestForwardingEventsIsBounded(t *testing.T) {
	c := newCore(1)
	const links = 30
	for i := range links {
		c.PeerUp(start, simKey(i), addrOf(i))
	}
	now, sent := start.Add(eventLifetime), 0
	for i := range 1000 {
		far := &Record{Owner: simKey(links + i), Version: 1, Anchor: anchor{1}}
		m := &member{state: Alive, verified: true, stateSince: c.view.sinceStart(now)}
		c.view.put(m, far)
		telling := *far
		telling.derived, telling.Version, telling.LastEvent, telling.Events = nil, 2, 1, []Event{{Name: "x"}}
		c.Receive(now, simKey(0), &Delta{Records: []*Record{&telling}})
	}
	for _, e := range c.Effects() {
		if s, ok := e.(Send); ok {
			if d, ok := s.Message.(*Delta); ok && len(d.Records) > 0 {
				sent++
			}
		}
	}
	if sent == 0 || sent > links {
		t.Errorf("1000 events at once were forwarded in %d messages to %d neighbours, want one each at most", sent, links)
	}
}

// If the embedding program modifies a payload later, the signed record does not change.
func TestPayloadsAreCopied(t *testing.T) {
	c := newCore(1)
	payload := []byte("v1")
	if err := c.Broadcast(start, Event{Name: "deploy", Payload: payload}); err != nil {
		t.Fatal(err)
	}
	payload[1] = '2'
	if got := string(c.view.self.Events[0].Payload); got != "v1" {
		t.Errorf("the record's payload is %s", got)
	}
}
