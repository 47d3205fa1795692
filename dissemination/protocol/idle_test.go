package protocol

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/coding"
	"grapevine/dissemination/effect"
	"grapevine/dissemination/fresh"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// warmProducer returns the orderer of a full mesh, which has just proposed a warm block of 256 KiB.
func warmProducer(t *testing.T, neighbours int, latency time.Duration) *Peer {
	t.Helper()
	p := New(Config{Self: "self"}, 1, start, block.Tip{})
	p.SetOrderers(message.Orderers{Peers: map[block.PublicKey]wire.PeerID{{}: "self"}, Root: "self"})
	for i := range neighbours {
		id := wire.PeerID(fmt.Sprintf("p%02d", i))
		p.PeerUp(start, id, 0, 1)
		p.SetPath(id, wire.Path{Delay: latency})
	}
	p.Effects()
	b := blockAt(1)
	b.Txs, b.BodyBytes, b.IDListBytes = 1024, 256<<10, 6<<10
	var listErr, bodyErr error
	b.IDListCode, listErr = coding.ForBytes(b.IDListBytes)
	b.BodyCode, bodyErr = coding.WithLayout(b.BodyBytes, 2*b.Txs)
	if listErr != nil || bodyErr != nil {
		t.Fatal(listErr, bodyErr)
	}
	p.Propose(start, b, slices.Repeat([]fresh.ProposedTx{{Arrived: start.Add(-time.Minute), Size: 256}}, b.Txs))
	return p
}

// receivers returns the neighbours to which a peer sends announcements and shards until a time.
func receivers(p *Peer, until time.Time) (announced, relays []wire.PeerID) {
	for {
		for _, x := range p.Effects() {
			s, _ := x.(effect.Send)
			if _, ok := s.Msg.(*message.Announce); ok {
				announced = append(announced, s.To...)
			}
			if _, ok := s.Msg.(*message.Shards); ok {
				relays = append(relays, s.To...)
			}
		}
		if p.Deadline().After(until) {
			slices.Sort(announced)
			slices.Sort(relays)
			return announced, slices.Compact(relays)
		}
		p.Tick(p.Deadline())
	}
}

func TestRelaysGetTheAnnouncementFirst(t *testing.T) {
	p := warmProducer(t, 60, 50*time.Millisecond)
	first, relays := receivers(p, start)
	if len(relays) == 0 || len(relays) > 30 || !slices.Equal(first, relays) {
		t.Fatalf("the block is announced at once to %v, want to its few relays %v", first, relays)
	}
	gone := wire.PeerID("p00")
	for i := 1; slices.Contains(relays, gone); i++ {
		gone = wire.PeerID(fmt.Sprintf("p%02d", i))
	}
	p.PeerDown(start, gone)
	later, _ := receivers(p, at(25))
	all := slices.Compact(slices.Sorted(slices.Values(slices.Concat(first, later))))
	if len(first)+len(later) != 59 || len(all) != 59 || slices.Contains(all, gone) {
		t.Errorf("within half a hop the block is announced to %v and then %v, want once to all but %s", first, later, gone)
	}
}

// On a local network shards would overtake announcements that wait.
func TestNearNeighboursGetTheAnnouncementAtOnce(t *testing.T) {
	if announced, _ := receivers(warmProducer(t, 60, time.Millisecond), start); len(announced) != 60 {
		t.Errorf("the block is announced at once to %d neighbours, want all 60", len(announced))
	}
}

// The driver has no header of a forgotten block to send.
func TestRejectedBlockIsNotAnnouncedLater(t *testing.T) {
	p := warmProducer(t, 60, 50*time.Millisecond)
	p.Effects()
	p.Refused(start, blockAt(1).ID)
	if announced, _ := receivers(p, at(50)); len(announced) > 0 {
		t.Errorf("the block is announced to %v", announced)
	}
}
