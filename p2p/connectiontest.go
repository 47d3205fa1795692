package p2p

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"grapevine/block"
	"grapevine/internal/p2p/reach"
	"grapevine/internal/p2p/visit"
	"grapevine/p2p/wire"
)

// PeerPair says whether two peers reach each other, as far as they claim.
type PeerPair struct {
	First, Second wire.PeerID
	State         string // connected, apart, too_old or unanswered: see PeerPair in api.proto
	Reason        string // why they are apart
}

// TestConnections asks up to 64 peers to try whether they reach each other, and returns a result for each pair. No peer
// changes its neighbours for that. Calls take turns, and each takes up to 16 s if peers do not answer.
func (h *Host) TestConnections(ctx context.Context, peers []block.PublicKey) ([]PeerPair, error) {
	if len(peers) > reach.MaxPeers {
		return nil, fmt.Errorf("%d peers: want at most %d", len(peers), reach.MaxPeers)
	}
	for i, key := range peers {
		if slices.Contains(peers[:i], key) {
			return nil, fmt.Errorf("peer %s is named twice: name it once", PeerIDFromKey(key))
		}
	}

	ctx, cancel := until(ctx, h.done)
	defer cancel()
	endTurn, err := h.inquiries.takeTurn(ctx, h.ID())
	if err != nil {
		return nil, err
	}
	defer endTurn()

	answers := h.inquiries.askAll(ctx, peers)
	var pairs []PeerPair
	for i, first := range peers {
		for _, second := range peers[i+1:] {
			state, reason := answers.Between(first, second)
			pairs = append(pairs, PeerPair{PeerIDFromKey(first), PeerIDFromKey(second), state, reason})
		}
	}
	return pairs, ctx.Err()
}

// askAll asks each peer about all others. This host's own answer is what it finds on the way to them.
func (in *inquiries) askAll(ctx context.Context, peers []block.PublicKey) reach.Answers {
	v := in.newVisitor()
	self := in.host.cfg.Key.Public()
	others := slices.DeleteFunc(slices.Clone(peers), func(key block.PublicKey) bool { return key == self })

	own := make([]reach.Finding, len(others))
	theirs := make([]reach.Answer, len(others))
	var asking sync.WaitGroup
	for i, key := range others {
		asking.Go(func() {
			own[i] = in.find(ctx, v, key)
			theirs[i] = in.ask(ctx, v, own[i], reach.Inquiry{Peers: others})
		})
	}
	asking.Wait()

	answers := reach.Answers{self: {Findings: own}}
	for i, key := range others {
		answers[key] = theirs[i]
	}
	return answers
}

// ask sends an inquiry on the way that was found.
func (in *inquiries) ask(ctx context.Context, v visit.Visitor, way reach.Finding, q reach.Inquiry) (answer reach.Answer) {
	l := in.host.table.neighbourLink(PeerIDFromKey(way.Peer))
	if way.IsConnected && l != nil {
		return v.Ask(ctx, l.openRaw, q)
	}
	if best := reach.MostTelling(way.Attempts); best.IsReached() {
		answer, _ = v.AskAt(ctx, way.Peer, best.Dialled, q)
	}
	return answer
}
