package ordering

import (
	"errors"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/ordering/bft"
)

func (m *bftMember) freeze(time.Time) error {
	switch standing := m.core.Standing(); {
	case m.cfg.State().Rules() != m.rules:
		return errSetEnded
	case !m.isMember():
		return errTakesNoPart
	case standing == bft.Outside:
		return errors.New("this orderer does not know what it has signed: it has no orderer.wal")
	case standing == bft.Ahead:
		return errors.New("this orderer cannot answer yet: " + ledgerBehind)
	}
	m.core.Freeze()
	return nil
}

// answerIfFrozen answers the administrators' requests as soon as the freeze is synced.
func (m *bftMember) answerIfFrozen() error {
	if len(m.frozen) == 0 || m.core.Standing() != bft.Frozen || m.cfg.State().Tip != m.tip {
		return nil
	}
	synced := m.core.Synced()
	height, id := synced.Lock()
	if height <= m.tip.Height {
		return m.answerFrozen(chain.Frozen{SignedHeight: m.tip.Height, SignedID: m.tip.ID}, nil, nil)
	}
	return m.answerFrozen(chain.Frozen{SignedHeight: height, SignedID: id}, []block.ID{id}, synced.Decision())
}

// decidedBlock returns the block that this orderer has decided at the next height, or nil.
func (m *bftMember) decidedBlock() *block.Block {
	if s := m.core.Synced(); s.Decided != nil && s.Height == m.tip.Height+1 {
		return m.proposed[s.Decided.Block]
	}
	return nil
}
