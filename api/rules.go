package api

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"

	"connectrpc.com/connect"

	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/chain"
	"grapevine/genesis"
)

// The limits of the changes in one answer of GetRules. The answer has at least one change, if there are any.
const (
	maxChanges     = 100
	maxChangeBytes = 1 << 20 // of the transactions with the changes
)

// GetRules implements apipbconnect.NodeHandler.
func (n *node) GetRules(ctx context.Context, req *connect.Request[apipb.GetRulesRequest]) (*connect.Response[apipb.GetRulesResponse], error) {
	state := n.cfg.Ledger.State()
	height := cmp.Or(req.Msg.Height, state.Tip.Height+1)
	rules, settled := state.RulesAt(height)
	if !settled {
		return nil, connect.NewError(connect.CodeNotFound, fmt.Errorf("the rules at height %d are not known yet: the chain ends at height %d", height, state.Tip.Height))
	}
	changed := state.ChangedAt()
	led, _ := slices.BinarySearch(changed, height) // the number of changes that led to the rules
	from := uint64(1)
	if led > 0 {
		from = changed[led-1] + 1
	}
	shown := led
	if req.Msg.Before > 0 {
		before, _ := slices.BinarySearch(changed, req.Msg.Before)
		shown = min(led, before)
	}
	headers, size, err := n.changeHeaders(changed[:shown])
	if err != nil {
		return nil, err
	}

	cost := rulesCost(rules, size)
	if len(headers) > 0 { // each change is read from its block
		yieldToSubmissions(ctx, cost)
	}
	if err := budgetOf(ctx).acquireSoon(ctx, cost); err != nil {
		return nil, err
	}
	res := &apipb.GetRulesResponse{Rules: rulesView(rules, from), More: len(headers) < shown}
	for _, h := range headers {
		c, err := n.change(h.Height)
		if err != nil {
			return nil, err
		}
		res.Changes = append(res.Changes, c)
	}
	return connect.NewResponse(res), nil
}

// changeHeaders returns the headers of as many closing blocks as fit into an answer, the latest first, and the size of their
// bodies.
func (n *node) changeHeaders(closing []uint64) (headers []block.SignedHeader, size int, err error) {
	for _, height := range slices.Backward(closing) {
		h, err := n.cfg.Ledger.Header(height)
		if err != nil {
			return nil, 0, err
		}
		full := len(headers) == maxChanges || size+int(h.BodySize) > maxChangeBytes
		if len(headers) > 0 && full {
			break
		}
		headers, size = append(headers, h), size+int(h.BodySize)
	}
	return headers, size, nil
}

// change returns the change in a closing block.
func (n *node) change(height uint64) (*apipb.RulesChange, error) {
	b, err := n.cfg.Ledger.Block(height)
	if err != nil {
		return nil, err
	}
	c, err := chain.DecodeSignedChange(b.Txs[0].Payload)
	if err != nil {
		return nil, fmt.Errorf("closing block at height %d: %w", height, err)
	}
	v := &apipb.RulesChange{Height: height, Time: nanoView(b.TimeNano), TxId: b.Txs[0].ID().String(), Signers: peerIDs(c.Signers())}
	for _, s := range c.Change.Steps {
		v.Steps = append(v.Steps, &apipb.RulesStep{Action: s.Action.String(), Value: s.Operand()})
	}
	return v, nil
}

func rulesView(r *chain.Rules, from uint64) *apipb.Rules {
	v := &apipb.Rules{
		Number:                 r.Number,
		From:                   from,
		Amendable:              r.Amendable(),
		Orderers:               peerIDs(r.Orderers),
		OrdererThreshold:       uint32(r.Threshold),
		Administrators:         peerIDs(r.Administrators),
		AdministratorThreshold: uint32(r.AdministratorThreshold),
		Admission:              accessView(r.Permissioned),
		Members:                peerIDs(r.Members),
		Excluded:               peerIDs(r.Excluded),
		Limits:                 limitsView(r.Limits),
		Ordering:               orderingView(r),
		WriteAccess:            accessView(r.WritersOnly),
		Writers:                peerIDs(r.Writers.Keys()),
		IdleIntervalMs:         uint64(r.IdleInterval.Milliseconds()),
		MaxBlockGas:            r.MaxBlockGas,
		MinBlockIntervalMs:     uint64(r.MinBlockInterval.Milliseconds()),
	}
	switch {
	case r.SkipByPrefix:
		v.Skipping = genesis.SkipByPrefix
	case r.SkipNothing:
		v.Skipping = genesis.SkipNothing
	}
	return v
}

// accessView returns the value of admission or of write_access.
func accessView(listedOnly bool) string {
	if listedOnly {
		return "list"
	}
	return "open"
}

// orderingView returns the name of the ordering protocol, as in a genesis.
func orderingView(r *chain.Rules) string {
	switch {
	case r.BFT:
		return "bft"
	case len(r.Orderers) > 1:
		return "raft"
	}
	return "solo"
}

func peerIDs(keys []block.PublicKey) []string {
	ids := make([]string, len(keys))
	for i, k := range keys {
		ids[i] = genesis.PeerID(k)
	}
	return ids
}

// rulesCost returns the maximum memory for an answer with rules, and with changes whose transactions have a size.
func rulesCost(r *chain.Rules, changeBytes int) int {
	keys := len(r.Orderers) + len(r.Administrators) + len(r.Members) + len(r.Excluded) + r.Writers.Len()
	return minAnswerCost + keys*peerIDCost + changeBytes*changeByteCost
}

// rulesRequest returns the request that a page's query describes.
func rulesRequest(r *http.Request) (*apipb.GetRulesRequest, error) {
	height, err := queryHeight(r, "height")
	before, beforeErr := queryHeight(r, "before")
	return &apipb.GetRulesRequest{Height: height, Before: before}, cmp.Or(checkQuery(r, "height", "before"), err, beforeErr)
}
