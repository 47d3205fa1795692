package dissemination

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/dissemination/message"
	"grapevine/internal/dissemination/txroute"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// The driver keeps no copy of the network's rules. It reads them from the chain's state each time, since any block
// may change them.

// limits returns upper bounds for all messages from peers.
func (d *Driver) limits() block.Limits { return d.cfg.Ledger.State().MaxLimits() }

// network returns the network's ID, which never changes.
func (d *Driver) network() block.ID { return d.cfg.Ledger.State().Rules().Network }

// errUnsettled means that a block breaks the known rules, but missing blocks below this block may have changed the
// rules. So the block is no evidence against its producer or its sender. Catch-up fetches the block again.
var errUnsettled = errors.New("the rules at its height are not known yet")

// check checks whether a block is valid by itself. Verified says which signatures have been verified before.
func (d *Driver) check(b *block.Block, verified chain.Verified) (*chain.Checked, error) {
	if err := d.checkTrust(b); err != nil {
		return nil, err
	}
	r, settled := d.cfg.Ledger.State().RulesAt(b.Height)
	c, err := r.Check(b, verified)
	if errors.Is(err, block.ErrUnsupported) { // a later release has defined the change of the rules in this closing block
		d.reportOutdated(&b.Header, nil, err)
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
func (d *Driver) reportOutdated(h *block.Header, s *block.Seal, reason error) {
	state := d.cfg.Ledger.State()
	r := state.Rules()
	if h.Height != state.Tip.Height+1 || r.NeedsSealFor(h) && (s == nil || r.VerifySeal(h.ID(), s) != nil) {
		return
	}
	err := fmt.Errorf("the block at height %d changes the rules in a way that this software does not know: update the software: %w", h.Height, reason)
	if before := d.outdatedSoftware.Swap(&unknownChange{h.Height, err}); before == nil || before.height != h.Height {
		d.log.Error("this peer cannot catch up", "err", err)
	}
}

// checkHeader refuses a header that no orderer of this network has signed.
func (d *Driver) checkHeader(h *block.SignedHeader) error {
	r, settled := d.cfg.Ledger.State().RulesAt(h.Height)
	err := r.CheckHeader(h)
	if err != nil && (!settled || h.Params < r.Number) { // the sender may lack the closing block
		return fmt.Errorf("%w: %w", errUnsettled, err)
	}
	return err
}

// inPool reports whether the pool has a transaction. The signatures of all transactions in the pool have been verified.
func (d *Driver) inPool(t *block.Tx) bool { return d.cfg.Pool.Has(t.ID()) }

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
	l.publisher.with(func(c *txroute.Core, now time.Time) { c.SetOrderers(now, ids) })
	if !slices.Contains(r.Orderers, l.highestSigner) { // a faulty orderer can sign a header at any height
		l.highestSigned.Store(0)
	}
	l.core.SetOrderers(o)
	l.core.SetMaxBodyBytes(r.MaxBodyBytes())
	l.isOrderer.Store(o.Has(l.cfg.Self))
	l.core.SetPullHeaders(o.Has(l.cfg.Self))
}
