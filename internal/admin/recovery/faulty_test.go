package recovery

import (
	"errors"
	"testing"
	"time"

	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/admin/change"
)

// In these tests member 2, an orderer, is faulty. It is the first of the given members.

// ignoring returns options that pass over the faulty member.
func (n *network) ignoring() Options { return Options{Ignored: n.public(2)} }

// The administrator signs only the closing block that follows the chain, whatever a member drafts.
func TestMemberDraftsAnotherBlock(t *testing.T) {
	for name, edit := range map[string]func(*block.Header){
		"parent":        func(h *block.Header) { h.Parent[0]++ },
		"height":        func(h *block.Header) { h.Height++ },
		"rules":         func(h *block.Header) { h.Params++ },
		"history":       func(h *block.Header) { h.History[0]++ },
		"size":          func(h *block.Header) { h.BodySize++ },
		"an early time": func(h *block.Header) { h.TimeNano = 1 },
		"a late time":   func(h *block.Header) { h.TimeNano += int64(1000 * time.Hour) },
	} {
		t.Run(name, func(t *testing.T) {
			inNetwork(t, 1, func(n *network) {
				n.member(2).editDraft = edit
				n.refuses(Options{}, "member-2", "drafted", "--ignore "+n.id(2))
				n.recovers(n.ignoring())
			})
		})
	}
}

// A member's reported height counts only if its last block is final. An unproven height freezes no orderer.
func TestMemberClaimsABlock(t *testing.T) {
	for name, seal := range map[string]*block.Seal{
		"without a seal":     nil,
		"with a forged seal": {Kind: block.SealByOrderers, Signers: 0b111, Signatures: make([]block.Signature, 3)},
	} {
		t.Run(name, func(t *testing.T) {
			inNetwork(t, 1, func(n *network) {
				faulty := n.member(2)
				own := n.propose(faulty.state, 2)
				if err := faulty.append(chain.Sealed{Block: own}); err != nil {
					t.Fatal(err)
				}
				faulty.chain[1].Seal = seal
				n.refuses(Options{}, "member-2 reports height 2, and does not prove it", "--ignore "+n.id(2))
				if n.member(3).frozen {
					t.Error("an orderer is frozen")
				}
				n.recovers(n.ignoring())
			})
		})
	}
}

// A member cannot choose the rules by which the administrator replaces orderers.
func TestMemberReportsOtherRules(t *testing.T) {
	inNetwork(t, 1, func(n *network) {
		n.member(2).editRules = func(r *apipb.Rules) { r.OrdererThreshold = 4 }
		n.refuses(Options{}, "report different rules", "--ignore "+n.id(2))
		n.recovers(n.ignoring())
	})
}

// A faulty orderer that puts a block of its own on top of the honest log has the furthest log. An invalid block is never sealed, and
// does not prevent the recovery.
func TestOrdererAddsAnInvalidBlock(t *testing.T) {
	renewal := func(n *network) *block.Tx {
		c := change.New(n.start.Rules(), []chain.Step{{Action: chain.RenewOrderer, Key: n.keys[2].Public(), Value: uint64(time.Now().UnixNano())}})
		c.Sign(n.keys[2], c.Network)
		return c.Tx(n.keys[2], c.Network)
	}
	otherHistory := func(h *block.Header) { h.History[0]++ }
	for name, own := range map[string]func(*network, *chain.State) *block.Block{
		"of the far future": func(n *network, on *chain.State) *block.Block {
			txs := n.propose(on, 2).Txs
			return block.New(n.keys[2].SignHeader(on.Draft(time.Now().AddDate(100, 0, 0).UnixNano(), n.keys[2].Public(), txs)), txs)
		},
		"by no orderer":                     func(n *network, on *chain.State) *block.Block { return n.propose(on, 4) },
		"with a committed transaction":      func(n *network, on *chain.State) *block.Block { return n.proposeTx(on, 2, n.member(3).chain[0].Txs[0]) },
		"a closing block with another past": func(n *network, on *chain.State) *block.Block { return n.proposeTx(on, 2, renewal(n), otherHistory) },
	} {
		t.Run(name, func(t *testing.T) {
			inNetwork(t, 1, func(n *network) {
				faulty, honest := n.member(2), n.member(3)
				honest.signed = n.propose(honest.state, 0)
				honest.log = []*block.Block{honest.signed}
				on, err := honest.after(chain.Sealed{Block: honest.signed})
				if err != nil {
					t.Fatal(err)
				}
				faulty.signed = own(n, on)
				faulty.log = []*block.Block{honest.signed, faulty.signed}
				n.refuses(Options{}, "--ignore "+n.id(2))
				n.recovers(n.ignoring(), honest.signed)
			})
		})
	}
}

// If two orderers have signed rivals, either block may have a seal. The longer branch does not win: the operator decides.
func TestOrdererOffersARival(t *testing.T) {
	inNetwork(t, 1, func(n *network) {
		faulty, honest := n.member(2), n.member(3)
		honest.signed = n.propose(honest.state, 0)
		honest.log = []*block.Block{honest.signed}
		rival := n.propose(faulty.state, 2)
		on, err := faulty.after(chain.Sealed{Block: rival})
		if err != nil {
			t.Fatal(err)
		}
		faulty.signed = n.propose(on, 2)
		faulty.log = []*block.Block{rival, faulty.signed}
		n.refuses(Options{}, "has signed a rival", "--ignore "+n.id(2), "--ignore "+n.id(3))
		n.recovers(n.ignoring(), honest.signed)
	})
}

// A faulty orderer has helped to seal a block, and denies it with a high term. The block survives in the log of another orderer.
func TestOrdererWithholdsABlock(t *testing.T) {
	inNetwork(t, 1, func(n *network) {
		n.member(2).term = 99
		n.member(3).log = []*block.Block{n.propose(n.member(3).state, 0)}
		n.recovers(Options{}, n.member(3).log...)
	})
}

// A signed block that is in no log may have a seal. It is left out only at the operator's word.
func TestSignedBlockIsMissing(t *testing.T) {
	inNetwork(t, 1, func(n *network) {
		n.member(2).signed = n.propose(n.member(2).state, 0)
		n.refuses(Options{}, "no orderer has sent this block", "--ignore "+n.id(2))
		n.recovers(n.ignoring())
	})
}

// An orderer counts as frozen only if it has signed that for this set.
func TestOrdererFreezesAnotherSet(t *testing.T) {
	inNetwork(t, 1, func(n *network) {
		n.member(2).editFrozen = func(f *chain.Frozen) { f.Set[0]++ }
		n.refuses(n.ignoring(), "member-2 has not signed that it orders nothing more")
	})
}

// One member's word does not make a recovery complete while others refuse its blocks. A repeated run submits them again.
func TestOnlyOneMemberTakesTheBlocks(t *testing.T) {
	inNetwork(t, 1, func(n *network) {
		full := errors.New("the disk is full")
		n.member(3).submitErr, n.member(4).submitErr = full, full
		for range 2 {
			if _, err := n.run(Options{}); !errors.Is(err, full) {
				t.Fatalf("the error is %v", err)
			}
		}
		n.member(3).submitErr, n.member(4).submitErr = nil, nil
		n.recovers(Options{})
	})
}

// An orderer loses its state after it has answered, returns before the others are frozen, and signs a block. That block survives.
func TestOrdererSignsAfterItsFirstAnswer(t *testing.T) {
	inNetwork(t, 1, func(n *network) {
		m := n.member(2)
		b := n.propose(m.state, 0)
		m.editFrozen = func(*chain.Frozen) { m.signed, m.log = b, []*block.Block{b} }
		n.recovers(Options{}, b)
	})
}

// An orderer cannot prolong a recovery by changing its answer.
func TestOrdererKeepsChangingItsAnswer(t *testing.T) {
	inNetwork(t, 1, func(n *network) {
		m := n.member(2)
		m.editFrozen = func(*chain.Frozen) { m.term++ }
		n.refuses(Options{}, "keeps changing its answer", "--ignore "+n.id(2))
		n.recovers(n.ignoring())
	})
}

// A faulty orderer of BFT may sign although it is frozen, and has a quorum with the two that do not answer.
func TestIgnoredOrdererDoesNotCountAsFrozen(t *testing.T) {
	inNetworkOf(t, change.BFT, 1, func(n *network) {
		o := n.ignoring()
		if n.refuses(o, "--destroyed", n.id(0), n.id(1)); n.member(3).frozen {
			t.Error("an orderer is frozen")
		}
		o.Destroyed = n.public(0, 1)
		n.recovers(o)
	})
	inNetworkOf(t, change.BFT, 1, func(n *network) { n.recovers(Options{Ignored: n.public(4)}) })
}

// The administrators learn only after the freeze that an orderer of BFT is faulty. Their file cannot take the flag --destroyed any more.
func TestOrdererIsIgnoredAfterTheFreeze(t *testing.T) {
	inNetworkOf(t, change.BFT, 1, func(n *network) {
		m := n.member(2)
		m.editFrozen = func(*chain.Frozen) { m.term++ }
		n.refuses(Options{}, "--ignore "+n.id(2))
		o := n.ignoring()
		n.refuses(o, "another --file and --destroyed")
		n.file, o.Destroyed = n.file+".2", n.public(0, 1)
		n.recovers(o)
	})
}

// A new orderer needs longer to catch up than the command waits.
func TestNewOrdererIsBehindUntilTheTimeout(t *testing.T) {
	inNetwork(t, 1, func(n *network) {
		next := n.sealed(n.propose(n.member(2).state, 0))
		if err := errors.Join(n.member(2).append(next), n.member(3).append(next)); err != nil {
			t.Fatal(err)
		}
		n.refuses(Options{Add: n.public(4)}, n.id(4)+" is at height 1 of 2")
	})
}
