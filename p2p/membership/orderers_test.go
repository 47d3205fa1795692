package membership

import (
	"testing"
	"time"

	"grapevine/block"
)

// Orderers vote over direct connections. Members that a faulty orderer invents must not keep the others from dialling each other.

// ordererAmong returns an orderer that knows n members. The first of them is an orderer too.
func ordererAmong(n, maxMembers int) *Core {
	return known(n, func(c *Config) { c.Orderers, c.MaxMembers = []block.PublicKey{c.Self, simKey(0)}, maxMembers })
}

// After a partition each side has declared the other dead, and a faulty neighbour may withhold heartbeats. An orderer still dials the
// other orderers, however many dead members it has to retry.
func TestOrderersDialDepartedOrderers(t *testing.T) {
	for _, state := range []State{Dead, Left} {
		c := ordererAmong(200, 0)
		for i := range 200 {
			c.setState(start, c.view.get(simKey(i)), state)
		}
		c.selectNeighbours(start.Add(time.Second))
		if !c.selection.wanted[simKey(0)] {
			t.Errorf("an orderer in state %v is not dialled", state)
		}
	}
}

// An orderer has the only copy of another one's addresses in its table.
func TestOrderersStayInTheTable(t *testing.T) {
	const size = 8
	for name, strain := range map[string]func(*Core){
		"dead in a full table": func(c *Core) {
			c.setState(start, c.view.get(simKey(0)), Dead)
			c.mergeRecord(start, simKey(1), &Record{Owner: simKey(size), Version: 1})
		},
		"the only one without a connection": func(c *Core) {
			for i := 2; i <= size; i++ {
				c.PeerUp(start, simKey(i), addrOf(i))
			}
			c.mergeRecord(start, simKey(size), &Record{Owner: simKey(size), Version: 1})
		},
		"dead for long": func(c *Core) {
			c.setState(start, c.view.get(simKey(0)), Dead)
			c.reap(start.Add(departedFor))
		},
		"new to a full table": func(c *Core) {
			r := c.view.get(simKey(0)).Record
			c.view.remove(r.Owner)
			c.mergeRecord(start, simKey(1), &Record{Owner: simKey(size), Version: 1})
			c.mergeRecord(start, simKey(1), r)
		},
	} {
		c := ordererAmong(size, size+1)
		c.PeerUp(start, simKey(1), addrOf(1))
		strain(c)
		c.selectNeighbours(start.Add(time.Second))
		if c.view.get(simKey(0)) == nil || !c.selection.wanted[simKey(0)] {
			t.Errorf("%s: the orderer is not dialled", name)
		}
	}
}

// memberAmong returns a plain member that knows n others. The first of them is the orderer.
func memberAmong(n int) *Core {
	return known(n, func(c *Config) { c.Orderers = []block.PublicKey{simKey(0)} })
}

func TestMembersKeepDiallingAMissingOrderer(t *testing.T) {
	orderer := Contact{simKey(0), []string{addrOf(0)}}
	for name, lose := range map[string]func(*Core){
		"dead": func(c *Core) { c.setState(start, c.view.get(orderer.Key), Dead) },
		"left": func(c *Core) { c.setState(start, c.view.get(orderer.Key), Left) },
		"only stored": func(c *Core) {
			c.view.remove(orderer.Key)
			c.Remember(start, []Contact{orderer})
		},
	} {
		c := memberAmong(5)
		c.PeerUp(start, simKey(1), addrOf(1))
		lose(c)

		for failures := range 2 * maxFailedDials {
			c.selectNeighbours(start)
			if !c.selection.wanted[orderer.Key] {
				t.Errorf("%s: the orderer is not dialled after %d failures", name, failures)
			}
			c.DialFailed(start, orderer.Key)
		}
	}
}

// Heartbeats through other members verify a bootstrap peer that this peer cannot reach. Its tombstone would refuse it for ten minutes.
func TestUnreachableBootstrapPeerHasTimeForAHeartbeat(t *testing.T) {
	neighbour, bootstrap := simKey(1), Contact{simKey(2), []string{addrOf(2)}}
	cfg := Config{Self: simKey(3), Sign: noSign, Incarnation: 1, Permissioned: true, Bootstrap: []Contact{bootstrap}}
	c := New(start, cfg, [32]byte{})
	c.PeerUp(start, neighbour, addrOf(1))
	record := &Record{Owner: bootstrap.Key, Incarnation: 1, Version: 1, Info: Info{Addrs: bootstrap.Addrs}}
	c.Receive(start, neighbour, &Delta{Records: []*Record{record}})

	survivesDials := func(now time.Time) bool {
		for range maxFailedDials {
			c.selectNeighbours(now)
			c.DialFailed(now, bootstrap.Key)
		}
		return c.view.get(bootstrap.Key) != nil
	}
	if !survivesDials(start) {
		t.Error("it is evicted before a heartbeat could arrive")
	}
	if survivesDials(start.Add(time.Minute)) {
		t.Error("it stays after a minute without a heartbeat")
	}
}

// After a long absence, the driver would wait for up to half a minute.
func TestReturnOfAnOrdererRenewsItsConnect(t *testing.T) {
	c := memberAmong(5)
	orderer := c.view.get(simKey(0))
	c.setState(start, orderer, Left)
	c.selectNeighbours(start)
	c.Effects()

	c.mergeRecord(start, simKey(1), &Record{Owner: orderer.Owner, Incarnation: 1, Version: 1, Info: orderer.Info})
	for _, e := range c.Effects() {
		if connect, ok := e.(Connect); ok && connect.Key == orderer.Owner {
			return
		}
	}
	t.Error("no Connect follows the orderer's new record")
}

// One member's draws stand for one draw at each live member. Many departed members do not take the orderer's turns.
func TestFewMembersOfALargeNetworkDialAMissingOrderer(t *testing.T) {
	const live, departed = 400, 600
	c := memberAmong(live + departed)
	for i := range departed {
		c.setState(start, c.view.get(simKey(i)), Left)
	}

	diallers := 0
	for range live {
		want := map[block.PublicKey]Contact{}
		c.selection.selectMissing(c.selection.retryDue, want)
		if _, isDialled := want[simKey(0)]; isDialled {
			diallers++
		}
	}
	if diallers < retriers/2 || diallers > 2*retriers {
		t.Errorf("%d members dial the orderer, want about %d", diallers, retriers)
	}
}

// The member may be this peer's only way to the orderers.
func TestMemberThatHasLeftIsRetried(t *testing.T) {
	c := memberAmong(5)
	c.setState(start, c.view.get(simKey(1)), Left)
	c.selectNeighbours(start.Add(retryEvery))
	if !c.selection.wanted[simKey(1)] {
		t.Error("the member is not dialled")
	}
}
