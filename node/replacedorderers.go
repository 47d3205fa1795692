package node

import (
	"grapevine/block"
	"grapevine/chain"
	"grapevine/ledger"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// replacedOrderers are the peers that a recovery has removed from the orderers, and that no later change has named again. The
// administrators have declared them lost or faulty, so the startup quorum does not wait for them.
type replacedOrderers struct {
	rules uint32 // the number of the rules that peers belongs to
	peers map[wire.PeerID]bool
}

// update reads the closing blocks, if the rules have changed.
func (r *replacedOrderers) update(l *ledger.Ledger) error {
	state := l.State()
	if state.Rules().Number == r.rules {
		return nil
	}
	snapshot, err := l.Snapshot(state.Tip.Height) // it has pruned closing blocks too
	if err != nil {
		return err
	}

	r.rules = state.Rules().Number
	r.peers = map[wire.PeerID]bool{}
	for _, closing := range snapshot.Closing {
		r.apply(closing)
	}
	return nil
}

func (r *replacedOrderers) apply(closing chain.Sealed) {
	signed, err := chain.DecodeSignedChange(closing.Txs[0].Payload)
	if err != nil { // the block is valid, so it is no change by the administrators
		return
	}

	isRecovery := closing.Seal != nil && closing.Seal.Kind == block.SealByAdministrators
	for _, step := range signed.Change.Steps {
		switch {
		case step.Action == chain.RemoveOrderer && isRecovery:
			r.peers[p2p.PeerIDFromKey(step.Key)] = true
		case step.Action == chain.AddOrderer, step.Action == chain.AddMember:
			delete(r.peers, p2p.PeerIDFromKey(step.Key))
		}
	}
}

// areAllKnownPeers reports whether there are replaced orderers, and a host neither expects another peer, nor starts from one.
func (r *replacedOrderers) areAllKnownPeers(host *p2p.Host) bool {
	known := host.Expected()
	for _, m := range host.BootstrapPeers() {
		known = append(known, m.Peer)
	}

	for _, p := range known {
		if !r.peers[p] {
			return false
		}
	}
	return len(r.peers) > 0
}
