package protocol

import (
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/arrival"
	"grapevine/dissemination/fresh"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// After a change of the leader, orderers spread each other's proposals again.
func TestOnlyTheProducerCallsABlockItsOwn(t *testing.T) {
	keys := map[wire.PeerID]block.PublicKey{"self": {1}, "leader": {2}}
	orderers := message.Orderers{Peers: map[block.PublicKey]wire.PeerID{{1}: "self", {2}: "leader"}, NeedSeal: true, Threshold: 2}
	at := func(ms int) time.Time { return start.Add(time.Duration(ms) * time.Millisecond) }

	for name, c := range map[string]struct {
		producer    wire.PeerID
		isAnnounced bool
		want        arrival.Facts
	}{
		"own":                    {"self", false, arrival.Facts{Via: arrival.Own, CompletedAt: at(20)}},
		"own, and returned":      {"self", true, arrival.Facts{Via: arrival.Own, CompletedAt: at(10)}},
		"another's, pushed":      {"leader", true, arrival.Facts{Via: arrival.Push, From: "leader", CompletedAt: at(10)}},
		"another's, from a disk": {"leader", false, arrival.Facts{Via: arrival.Unknown, CompletedAt: at(20)}},
	} {
		p := New(Config{Self: "self"}, 1, start, block.Tip{})
		p.SetOrderers(orderers)
		p.PeerUp(start, "leader", 0, 1)
		b := message.Block{ID: block.ID{7}, Height: 1, Txs: 1, BodyBytes: 100, Signer: keys[c.producer]}

		if c.isAnnounced {
			p.Receive(at(5), "leader", &message.Announce{Block: b, HasIDList: true, Complete: true}, func(uint32) int { return 100 })
			p.BodyVerified(at(10), b.ID)
		}
		p.Offer(at(20), b, []fresh.ProposedTx{{Size: 100}})
		p.Sealed(at(200), "leader", &message.Seal{Block: b.ID, Height: 1})

		got := p.Accepted(at(201), block.Tip{Height: 1, ID: b.ID})
		if got.Via != c.want.Via || got.From != c.want.From || !got.CompletedAt.Equal(c.want.CompletedAt) {
			t.Errorf("%s: via %q from %q at %v, want %q from %q at %v", name, got.Via, got.From, got.CompletedAt, c.want.Via, c.want.From, c.want.CompletedAt)
		}
	}
}
