package recovery

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/text/errkind"
)

// Log is the answer of a frozen orderer, with the unsealed blocks in its log.
type Log struct {
	*chain.Frozen
	Blocks      []*block.Block
	Certificate []byte // with BFT, the Commits for its block
}

// maxTimeAhead is how far the time of a block may be ahead of this machine's clock. All later blocks must have later times. Orderers
// accept an hour, and the administrator's clock may differ from theirs.
const maxTimeAhead = 2 * time.Hour

// Choose returns the unsealed blocks with which a chain continues after its tip. The lost orderers may have sealed any block that a
// frozen one has signed. With BFT, Choose takes the block that is proven to be decided.
//
// Raft has no such proof, so Choose takes the log that has the last signed block of the most orderers, as far as its blocks are valid. It
// returns an error if that leaves out a signed block, unless more orderers have signed a rival: only the operator can know who is faulty.
func Choose(rules *chain.Rules, tip block.Tip, now time.Time, logs []Log) ([]*block.Block, error) {
	if rules.BFT {
		return chooseDecided(rules, tip, logs)
	}
	valid, faults := make([]Log, len(logs)), make([]error, len(logs))
	for i, l := range logs {
		valid[i].Frozen = l.Frozen
		valid[i].Blocks, faults[i] = validBlocks(rules, tip, now, l.Blocks)
	}
	chosen := furthestLog(valid, tip.Height)
	var signers []Log
	var leftOut []int
	for i, l := range valid {
		if hasBlock(chosen, l.SignedID) {
			signers = append(signers, l)
		} else if l.SignedHeight > tip.Height {
			leftOut = append(leftOut, i)
		}
	}
	for _, i := range leftOut {
		l, suspects := valid[i], []block.PublicKey{valid[i].Orderer}
		for _, s := range signers {
			if l.contradicts(s) {
				suspects = append(suspects, s.Orderer)
			}
		}
		reason := "no orderer has sent this block"
		switch rivals := len(suspects) - 1; {
		case rivals > len(leftOut):
			continue
		case faults[i] != nil:
			reason, suspects = fmt.Sprintf("its log is invalid (%v)", faults[i]), suspects[:1]
		case rivals > 0:
			reason = fmt.Sprintf("orderer %s has signed a rival", genesis.PeerID(suspects[1]))
		}
		return nil, errkind.Refusedf("orderer %s reports that it has signed block %s at height %d, which may have a seal, but %s. If a member has this block, add its address to --api. Otherwise %s", genesis.PeerID(l.Orderer), l.SignedID.Short(), l.SignedHeight, reason, ignoreAdvice(suspects))
	}
	return chosen, nil
}

// contradicts reports whether another orderer has signed a block that is no ancestor of this orderer's signed block. The log of the other
// one must not have the latter.
func (l Log) contradicts(other Log) bool {
	return other.SignedHeight >= l.SignedHeight || hasBlock(l.Blocks, l.SignedID) && !hasBlock(l.Blocks, other.SignedID)
}

// validBlocks returns the blocks of a log above a tip, up to the first invalid one, and the fault of that one.
func validBlocks(rules *chain.Rules, tip block.Tip, now time.Time, log []*block.Block) (valid []*block.Block, fault error) {
	parent := tip
	for _, b := range log {
		if b.Height <= tip.Height {
			continue
		}
		_, err := rules.Check(b, chain.Verified{})
		err = cmp.Or(err, b.CheckParent(parent), checkTime(&b.Header, tip, now))
		if err == nil && len(valid) > 0 && valid[len(valid)-1].Closing {
			err = errors.New("it follows a closing block")
		}
		if err != nil {
			return valid, fmt.Errorf("block %s: %w", b.ID().Short(), err)
		}
		valid, parent = append(valid, b), b.Tip()
	}
	return valid, nil
}

// checkTime returns an error if a header's time is far ahead of both the clock and the chain.
func checkTime(h *block.Header, tip block.Tip, now time.Time) error {
	if h.TimeNano-int64(maxTimeAhead) > max(now.UnixNano(), tip.TimeNano) {
		return fmt.Errorf("its time %v is far ahead of this machine's clock", h.Time().UTC())
	}
	return nil
}

// furthestLog returns the blocks above a height of the log that has the last signed block of the most orderers. A log that another one
// continues does not count, since its orderer may withhold a block. Heights and terms only break ties: they are claims, and a faulty
// orderer can raise the terms of others.
func furthestLog(logs []Log, height uint64) (unsealed []*block.Block) {
	var furthest *chain.Frozen
	most := 0
	for _, l := range logs {
		blocks := above(l.Blocks, height)
		if slices.ContainsFunc(logs, func(other Log) bool { return continues(above(other.Blocks, height), blocks) }) {
			continue
		}
		signers := 0
		for _, signer := range logs {
			if hasBlock(blocks, signer.SignedID) {
				signers++
			}
		}
		if furthest == nil || signers > most || signers == most && furthest.IsBehind(l.Frozen) {
			furthest, most, unsealed = l.Frozen, signers, blocks
		}
	}
	return unsealed
}

func above(blocks []*block.Block, height uint64) []*block.Block {
	return slices.DeleteFunc(slices.Clone(blocks), func(b *block.Block) bool { return b.Height <= height })
}

// continues reports whether a log has the blocks of another one, and more.
func continues(longer, log []*block.Block) bool {
	return len(longer) > len(log) && (len(log) == 0 || hasBlock(longer, log[len(log)-1].ID()))
}

func hasBlock(blocks []*block.Block, id block.ID) bool {
	return slices.ContainsFunc(blocks, func(b *block.Block) bool { return b.ID() == id })
}
