package fresh

import (
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// A large block is decided, and lacks this orderer's signature. Its faulty producer sends the transactions at a rate that would be
// accepted from a slow link. The orderer soon asks another source.
func TestTrickleKeepsNoBlockFromOrderer(t *testing.T) {
	const txs = 10_000
	e := engine("a", "f")
	e.SetOrderers(message.Orderers{NeedSeal: true})
	e.SetPullHeaders(true)
	m := &message.Announce{Block: message.Block{ID: blockID(1), Height: 1, Txs: txs, BodyBytes: txs * txBytes}, Complete: true}
	e.OnAnnounce(start, "f", m, func(uint32) int { return 0 })
	e.OnAnnounce(start, "a", m, nil)
	request := messages[*message.Fetch](e.Effects())[0].Msg
	now := start
	for rest := request.Indexes; len(rest) > 0 && len(messages[*message.Fetch](e.Effects())) == 0; rest = rest[20:] {
		now = now.Add(100 * time.Millisecond)
		bring(e, now, "f", request.RequestID, blockID(1), rest[:20]...)
		e.Tick(now)
	}
	if took := now.Sub(start); took > 3*time.Second {
		t.Errorf("the orderer waits for the faulty one for %v", took)
	}
}

// A faulty orderer answers the requests for its proposals just in time, so that the time-out grows. Then it withholds a block that is
// decided, and lacks this orderer's signature. The orderer still asks another source soon.
func TestSlowAnswersKeepNoBlockFromOrderer(t *testing.T) {
	e, now := engine("a", "f"), start
	e.SetOrderers(message.Orderers{NeedSeal: true})
	e.SetPullHeaders(true)
	propose := func(id byte, height uint64) (*message.Announce, *message.Fetch) {
		m := &message.Announce{Block: message.Block{ID: block.ID{id}, Height: height, Txs: 1, BodyBytes: txBytes}, Complete: true}
		e.OnAnnounce(now, "f", m, func(uint32) int { return 0 })
		return m, messages[*message.Fetch](e.Effects())[0].Msg
	}
	for i := range byte(20) {
		m, request := propose(1+i, 2+uint64(i))
		now = now.Add(request.Wait - time.Millisecond)
		bring(e, now, "f", request.RequestID, m.Block.ID, 0)
	}
	decided, _ := propose(100, 1)
	e.OnAnnounce(now, "a", decided, nil)
	asked := now
	for len(messages[*message.Fetch](e.Effects())) == 0 {
		now = e.Deadline()
		e.Tick(now)
	}
	if took := now.Sub(asked); took > time.Second {
		t.Errorf("the orderer waits for the faulty one for %v", took)
	}
}

// An orderer signs the largest blocks at all heights of the window, and withholds the next one. They take a bounded number of bytes, and the
// next block still has room.
func TestBlocksAboveAGapFillNoMemory(t *testing.T) {
	const large = 4 << 20
	for _, needSeal := range []bool{false, true} {
		e := engine("f")
		e.SetOrderers(message.Orderers{NeedSeal: needSeal})
		for height := range byte(Window) {
			d := message.Block{ID: block.ID{height}, Height: 2 + uint64(height), Txs: 1, BodyBytes: large}
			e.OnAnnounce(start, "f", &message.Announce{Block: d}, nil)
		}
		if e.Pending() == 0 || e.Pending()*large > minRoom {
			t.Errorf("the peer keeps %d large blocks", e.Pending())
		}
		if !e.HasRoom(&message.Block{Height: 1, BodyBytes: large}) {
			t.Error("there is no room for the next block")
		}
	}
}

// A writer has given a transaction to the leader alone, which was slow once. The other sources wait for the block themselves.
func TestOrdererAsksAnAvoidedProducer(t *testing.T) {
	e := engine("leader", "b")
	e.SetOrderers(message.Orderers{NeedSeal: true, Peers: map[block.PublicKey]wire.PeerID{{1}: "leader"}})
	e.SetPullHeaders(true)
	e.fetcher.avoid(start, "leader")
	d := message.Block{ID: blockID(1), Height: 1, Txs: 1, BodyBytes: txBytes, Signer: block.PublicKey{1}}
	e.OnAnnounce(start, "leader", &message.Announce{Block: d, Complete: true}, func(uint32) int { return 0 })
	e.OnAnnounce(start, "b", &message.Announce{Block: d}, nil)
	if got := messages[*message.Fetch](e.Effects()); len(got) != 1 || got[0].To[0] != "leader" {
		t.Errorf("the requests are %+v, want one to the leader", got)
	}
}

// A relay on a short link announces the leader's block before the leader does.
func TestLeaderIsAskedBeforeAFasterRelay(t *testing.T) {
	e := engine("leader", "relay")
	e.SetOrderers(message.Orderers{NeedSeal: true, Peers: map[block.PublicKey]wire.PeerID{{1}: "leader"}})
	d := message.Block{ID: blockID(1), Height: 1, Txs: 1, BodyBytes: txBytes, Signer: block.PublicKey{1}}
	e.OnAnnounce(start, "relay", &message.Announce{Block: d, Complete: true}, nil)
	if requests := messages[*message.Fetch](e.Effects()); len(requests) != 1 || requests[0].To[0] != "leader" {
		t.Errorf("the requests are %+v", requests)
	}
}

// A faulty orderer on short links is first with each seal, and leaves out a peer.
func TestOrdererSendsAReceivedSealToAll(t *testing.T) {
	e := engine("faulty", "a", "b", "c")
	e.SetOrderers(message.Orderers{NeedSeal: true})
	e.SetPullHeaders(true)
	e.SetMembers(5)
	e.Sealed(start, "faulty", &message.Seal{Block: blockID(1), Height: 1})
	if seals := messages[*message.Seal](e.Effects()); len(seals) != 3 {
		t.Errorf("the seal is sent as %+v, want it sent to the three other neighbours", seals)
	}
}
