package dissemination

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/dissemination/catchup"
	"grapevine/dissemination/message"
	"grapevine/internal/dissemination/finality"
	"grapevine/internal/dissemination/txroute"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// chainView answers questions about the chain, and checks blocks and headers against it. It keeps no copy of the network's rules, but reads
// them from the ledger each time, since any block may change them. Its fields are what the loop publishes for other goroutines.
type chainView struct {
	*env
	halt             atomic.Pointer[haltState]          // see publishFinality
	decisions        atomic.Pointer[finality.Decisions] // see publishFinality
	progress         atomic.Pointer[catchup.Progress]   // how far this peer has caught up
	firstAvailable   atomic.Uint64                      // height of the neighbours' oldest block if no member has the next block any more; otherwise 0
	laterState       atomic.Pointer[chain.State]        // see Driver.LaterState; nil: there is none
	highestSigned    atomic.Uint64                      // greatest height of an announced header
	lastVerified     atomic.Uint64                      // height of the last new header that a reader has verified
	isPaused         atomic.Bool                        // see protocol.Peer.IsPaused
	outdatedSoftware atomic.Pointer[unknownChange]      // see reportOutdated; nil: this software can apply all changes so far
}

// errUnsettled means that a block breaks the known rules, but missing blocks below this block may have changed the
// rules. So the block is no evidence against its producer or its sender. Catch-up fetches the block again.
var errUnsettled = errors.New("the rules at its height are not known yet")

// check checks whether a block is valid by itself. Verified says which signatures have been verified before.
func (v *chainView) check(b *block.Block, verified chain.Verified) (*chain.Checked, error) {
	if err := v.checkTrust(b); err != nil {
		return nil, err
	}
	r, settled := v.cfg.Ledger.State().RulesAt(b.Height)
	c, err := r.Check(b, verified)
	if errors.Is(err, block.ErrUnsupported) { // a later release has defined the change of the rules in this closing block
		v.reportOutdated(&b.Header, nil, err)
		return nil, fmt.Errorf("%w: %w", errUnsettled, err)
	}
	if err != nil && !settled && !errors.Is(err, block.ErrRoot) {
		return nil, fmt.Errorf("%w: %w", errUnsettled, err)
	}
	return c, err
}

// unknownChange is a final block whose change of the rules this software cannot apply.
type unknownChange struct {
	height uint64
	err    error
}

// reportOutdated records that this software cannot apply the change of the rules in a signed block, and logs it once. This peer then stays
// behind until its software is updated. Only the next block counts, and only if it is final: a faulty or former orderer can sign any other.
// The seal is not verified yet, and may be nil.
func (v *chainView) reportOutdated(h *block.Header, s *block.Seal, reason error) {
	state := v.cfg.Ledger.State()
	r := state.Rules()
	if h.Height != state.Tip.Height+1 || r.NeedsSealFor(h) && (s == nil || r.VerifySeal(h.ID(), s) != nil) {
		return
	}
	err := fmt.Errorf("the block at height %d changes the rules in a way that this software does not know: update the software: %w", h.Height, reason)
	if before := v.outdatedSoftware.Swap(&unknownChange{h.Height, err}); before == nil || before.height != h.Height {
		v.log.Error("this peer cannot catch up", "err", err)
	}
}

// checkHeader refuses a header that no orderer of this network has signed.
func (v *chainView) checkHeader(h *block.SignedHeader) error {
	r, settled := v.cfg.Ledger.State().RulesAt(h.Height)
	err := r.CheckHeader(h)
	if err != nil && (!settled || h.Params < r.Number) { // the sender may lack the closing block
		return fmt.Errorf("%w: %w", errUnsettled, err)
	}
	return err
}

// alwaysVerified is the value of chain.Verified.Tx for blocks whose transactions have all been verified on receipt.
func alwaysVerified(*block.Tx) bool { return true }

// setRules passes the network's orderers to the core, and whether this peer is one of them.
func (l *loop) setRules(r *chain.Rules) {
	o := message.Orderers{Peers: map[block.PublicKey]wire.PeerID{}, Root: p2p.PeerIDFromKey(r.Orderers[0]), NeedSeal: r.NeedsSeal(), Threshold: r.Threshold}
	var ids []wire.PeerID
	for _, key := range r.Orderers {
		o.Peers[key] = p2p.PeerIDFromKey(key)
		ids = append(ids, o.Peers[key])
	}
	l.publisher.with(func(c *txroute.Core, now time.Time) {
		c.SetOrderers(now, ids)
		c.SetBlockInterval(r.MinBlockInterval)
	})
	l.admission.with(func(time.Time) { l.admission.throttle.SetBlockInterval(r.MinBlockInterval) })
	if !slices.Contains(r.Orderers, l.highestSigner) { // a faulty orderer can sign a header at any height
		l.view.highestSigned.Store(0)
	}
	l.core.SetOrderers(o)
	l.core.SetMaxBodyBytes(r.MaxBodyBytes())
	l.isOrderer = o.Has(l.cfg.Self)
	l.core.SetPullHeaders(l.isOrderer)
}
