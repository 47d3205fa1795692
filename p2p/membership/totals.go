package membership

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"grapevine/block"
)

// With push-sum each peer can estimate sums over the whole network, without a coordinator and without a complete view
// (Kempe, Dobra and Gehrke, FOCS 2003, §2). A message contains a flow, which is the total of all shares that the sender has
// given to the receiver. So neither lost messages nor failed peers change the sums (push-flow, Gansterer, Niederbrucker,
// Straková and Schulze Grotthoff, 2013). In each round a peer gives half of its balance to a partner. So the balances of all
// peers converge to the same value. Besides the sums, the balance includes a weight. The total weight of all peers is 1: at
// the end, a peer divides each sum by its weight to get the total. At first only the peer with the lowest label has a weight.
// Since no peer knows the lowest label, each peer begins with a weight of 1, and sets its weight to 0 when it receives a
// lower label than its own.
//
// All peers begin again in each epoch of half a minute, so that the sums follow changes in the network. The clock determines
// the epoch. A peer cannot verify the balance of a partner: a malicious partner cannot remove the weight, but can falsify the
// sums. The sums are displayed beside the sums over the peer's own view, and no decision depends on them.
const (
	epochLength = 30 * time.Second
	// partners is the number of peers that a peer selects as partners in an epoch. Fewer converge more slowly. More
	// partners are worse because only the next message to the same partner corrects a lost one.
	partners = 4
	// maxSum is the maximum absolute value in a flow. It is greater than any real sum, and prevents infinite values.
	maxSum = 1e30
	// maxFlows is the maximum number of peers with which a peer exchanges flows in an epoch. These are the partners that
	// the peer has selected, and the peers that have selected it. On average, both groups have the same size.
	maxFlows = 64
)

// Totals are sums over all live members.
type Totals struct {
	Members   float64 // number of live members
	Lag       float64 // average lag: the number of blocks by which a member is behind the chain
	MaxLag    uint64  // maximum lag
	Pool      float64 // number of transactions in all pools
	PoolBytes float64 // size of these transactions in bytes
}

// shares has the shares of a weight and of four sums, by index.
type shares [numShares]float64

const (
	weightShare = iota
	membersShare
	lagShare
	poolShare // number of pooled transactions
	poolBytesShare
	numShares
)

// plus returns a + factor·b.
func (a shares) plus(b shares, factor float64) shares {
	for i := range a {
		a[i] += factor * b[i]
	}
	return a
}

// Flow is a message to a partner. It contains all shares that the sender has given to the partner since the beginning of
// the epoch.
type Flow struct {
	Epoch    uint64 // number of the epoch
	Label    uint64 // label of the weight in Sums
	Sums     shares
	MaxLag   uint64 // the maximum lag that the sender knows of
	Reply    bool   // the message answers another Flow
	OwnLabel bool   // the sender has created the label
}

// epochState is the state of an epoch.
type epochState struct {
	epoch       uint64                   // number of the epoch
	label       uint64                   // the lowest label that this peer has received or created
	labelOwner  block.PublicKey          // the neighbour that has created the label; zero: no neighbour has created it
	own         shares                   // the peer's own contribution to the sums
	maxLag      uint64                   // the maximum lag that this peer knows of
	maxHeight   uint64                   // height of the chain at the beginning of the epoch; no lag can be greater
	started     bool                     // false before the first epoch
	flows       []outFlow                // sorted by the partners' keys
	lost        map[block.PublicKey]bool // partners that have departed or restarted, and have lost their balance
	joinedLate  bool                     // this peer started during the epoch
	partners    []block.PublicKey        // the partners that this peer has selected
	nextPartner int                      // counter for the round-robin over partners
}

// aggregator runs push-sum.
type aggregator struct {
	cfg  *Config
	view *view
	net  *network
	rng  *rand.Rand

	epoch       epochState    // the current epoch
	clockOffset time.Duration // median offset of the neighbours' clocks; the median clock determines the epoch
	estimate    Totals        // result of the last complete epoch
	estimated   bool          // whether estimate is valid
}

// outFlow has the shares that were given to a partner.
type outFlow struct {
	to block.PublicKey
	shares
}

// flowTo returns the shares that were given to a partner. If there is no entry for the partner, it adds one.
func (s *epochState) flowTo(k block.PublicKey) *shares {
	i, found := s.find(k)
	if !found {
		s.flows = slices.Insert(s.flows, i, outFlow{to: k})
	}
	return &s.flows[i].shares
}

// find returns the index of a partner in flows, and whether the partner was found.
func (s *epochState) find(k block.PublicKey) (int, bool) {
	return slices.BinarySearchFunc(s.flows, k, func(g outFlow, k block.PublicKey) int { return compareKeys(g.to, k) })
}

// adoptLabel restarts push-sum within the epoch, with a lower label and a weight of 0 or 1.
func (s *epochState) adoptLabel(label uint64, weight float64) {
	s.label, s.labelOwner, s.flows, s.own[weightShare] = label, block.PublicKey{}, nil, weight
}

// balance returns the peer's own shares minus the shares that it has given to partners.
func (s *epochState) balance() shares {
	out := s.own
	for i := range s.flows { // the flows are sorted, since the result of adding floats depends on the order
		out = out.plus(s.flows[i].shares, -1)
	}
	return out
}

// addFlow adds a partner's flow to the balance, and reports whether the flow was accepted. It refuses a flow that would
// remove the balance's whole weight or all of its members, since only a malicious partner sends such a flow.
func (s *epochState) addFlow(from block.PublicKey, sums shares) bool {
	oldBalance, flow := s.balance(), s.flowTo(from)
	oldFlow := *flow
	*flow = shares{}.plus(sums, -1)
	newBalance := s.balance()
	for _, i := range []int{weightShare, membersShare} {
		if newBalance[i] <= 0 && newBalance[i] < oldBalance[i] {
			*flow = oldFlow
			return false
		}
	}
	return true
}

// makeFlow gives half of the balance to a partner, and returns the message for the partner.
func (s *epochState) makeFlow(to block.PublicKey) *Flow {
	balance, flow := s.balance(), s.flowTo(to)
	sums := flow.plus(balance, 0.5)
	for i := range sums { // a malicious peer may have caused greater values, which the partner would refuse
		sums[i] = max(-maxSum, min(sums[i], maxSum))
	}
	*flow = sums
	return &Flow{Epoch: s.epoch, Label: s.label, Sums: sums, MaxLag: s.maxLag, OwnLabel: s.own[weightShare] == 1}
}

// SetClockOffset reports the time by which the median of the neighbours' clocks is ahead of this machine's clock. The median
// clock determines when epochs begin.
func (c *Core) SetClockOffset(ahead time.Duration) { c.aggregate.clockOffset = ahead }

// Estimate returns the totals of the previous epoch. It returns false if this peer did not take part in the whole epoch, or
// if the epoch had no result.
func (c *Core) Estimate() (Totals, bool) { return c.aggregate.estimate, c.aggregate.estimated }

// Totals returns the sums over this peer's view.
func (c *Core) Totals() Totals {
	var t Totals
	highest := c.aggregate.maxHeight()
	for _, m := range c.view.filter((*member).isLive) {
		t.Members++
		blocks := lag(m.Height, highest)
		t.Lag += float64(blocks)
		t.MaxLag = max(t.MaxLag, blocks)
		t.Pool += float64(m.Pool)
		t.PoolBytes += float64(m.PoolSize)
	}
	t.Lag /= t.Members // not 0, since this peer is a member
	return t
}

// maxHeight returns the height of the chain. If an orderer is live, this is the greatest height of this peer and the
// orderers. Otherwise it is the height that more than a third of the members have reached, so that a few malicious members
// cannot raise the result.
func (a *aggregator) maxHeight() uint64 {
	highest, known := uint64(0), false
	for _, key := range a.cfg.Orderers {
		if m := a.view.get(key); m != nil && m.isLive() {
			highest, known = max(highest, a.view.self.Height, m.Height), true
		}
	}
	if known {
		return highest
	}
	live := a.view.filter((*member).isLive) // not empty, since this peer is a member
	slices.SortFunc(live, func(a, b *member) int { return cmp.Compare(a.Height, b.Height) })
	withoutHighestThird := live[:len(live)-len(live)/3]
	return max(a.view.self.Height, withoutHighestThird[len(withoutHighestThird)-1].Height)
}

// lag returns the number of blocks by which a height is behind the highest height, or 0 if it is not behind.
func lag(height, highest uint64) uint64 { return highest - min(height, highest) }

// beginEpoch completes the current epoch and begins a new one. A peer that has started during an epoch takes part in the
// epoch without a weight. Otherwise its label might be the lowest, and there might be too little time for the label to reach
// all members.
func (a *aggregator) beginEpoch(epoch uint64) {
	s := &a.epoch
	first := !s.started
	b := s.balance()
	wasComplete := epoch == s.epoch+1 && !s.joinedLate
	a.estimated = wasComplete && b[weightShare] > 0 && b[membersShare] > 0
	if a.estimated {
		a.estimate = Totals{
			Members:   b[membersShare] / b[weightShare],
			Lag:       max(0, b[lagShare]/b[membersShare]),
			MaxLag:    s.maxLag,
			Pool:      max(0, b[poolShare]/b[weightShare]),
			PoolBytes: max(0, b[poolBytesShare]/b[weightShare]),
		}
	}
	highest := a.maxHeight()
	ownLag := lag(a.view.self.Height, highest)
	*s = epochState{
		epoch: epoch, label: a.rng.Uint64(), maxLag: ownLag, maxHeight: highest, joinedLate: first,
		started: true, lost: map[block.PublicKey]bool{},
		own: shares{
			weightShare: 1, membersShare: 1, lagShare: float64(ownLag),
			poolShare: float64(a.view.self.Pool), poolBytesShare: float64(a.view.self.PoolSize),
		},
	}
	if first {
		s.label, s.own[weightShare] = math.MaxUint64, 0
	}
}

// exchangeFlows performs a round of push-sum.
func (a *aggregator) exchangeFlows(now time.Time) {
	s := &a.epoch
	const epochSeconds = uint64(epochLength / time.Second)
	epoch := uint64(now.Add(a.clockOffset).Unix()) / epochSeconds
	if !s.started || epoch != s.epoch {
		a.beginEpoch(epoch)
	}
	if s.joinedLate { // only answer flows, since other peers may still have flows with an earlier start of this peer
		return
	}
	live := slices.DeleteFunc(a.net.linkedPeers(), func(k block.PublicKey) bool {
		m := a.view.get(k)
		return m == nil || m.departed() || s.lost[k]
	})
	s.partners = slices.DeleteFunc(s.partners, func(k block.PublicKey) bool { return !slices.Contains(live, k) })
	for len(s.partners) < min(partners, len(live)) {
		if k := live[a.rng.IntN(len(live))]; !slices.Contains(s.partners, k) {
			s.partners = append(s.partners, k)
		}
	}
	rounds := 1
	if len(live) < a.view.live-1 { // the network is no full mesh, so that the balances converge more slowly
		rounds = 2
	}
	for range min(rounds, len(s.partners)) {
		s.nextPartner++
		k := s.partners[s.nextPartner%len(s.partners)]
		a.net.send(k, s.makeFlow(k))
	}
}

// receiveFlow handles a partner's flow. It answers with a flow, unless the received one is itself an answer.
func (a *aggregator) receiveFlow(from block.PublicKey, f *Flow) {
	s := &a.epoch
	if !s.started || f.Epoch != s.epoch || s.lost[from] {
		return
	}
	if f.Label < s.label {
		if f.Sums[weightShare] <= 0 { // invalid: an honest peer with this label has a weight, and gives half of it
			return
		}
		s.adoptLabel(f.Label, 0)
	}
	if f.OwnLabel && f.Label == s.label {
		s.labelOwner = from
	}
	if _, found := s.find(from); !found && len(s.flows) >= maxFlows {
		return
	}
	hasHigherLabel := f.Label > s.label // do not add the flow; the answer contains the lower label
	if !hasHigherLabel && !s.addFlow(from, f.Sums) {
		return
	}
	s.maxLag = max(s.maxLag, min(f.MaxLag, s.maxHeight))
	if !f.Reply {
		answer := s.makeFlow(from)
		answer.Reply = true
		a.net.send(from, answer)
	}
}

// revertFlow takes back the shares that were given to a neighbour that has departed or restarted. The shares may be much
// greater than the peer's balance, so that the balances take some time to converge again. In the last third of an epoch the
// time does not suffice: the shares are not taken back, and the neighbour still counts in this epoch.
//
// If the neighbour has created the label, taking back the flow would remove the whole weight. So in the first half of the
// epoch this peer begins again with a new, lower label. All other peers adopt the new label, unless another neighbour of the
// departed one has chosen a still lower label. In the second half, all peers keep their weights.
func (a *aggregator) revertFlow(now time.Time, from block.PublicKey) {
	s := &a.epoch
	epochStart := time.Unix(0, int64(s.epoch)*int64(epochLength))
	elapsed := now.Add(a.clockOffset).Sub(epochStart) // may exceed epochLength, until the next round begins the next epoch
	i, found := s.find(from)
	switch {
	case !found: // this peer has exchanged no flows with the neighbour
	case from == s.labelOwner && elapsed < epochLength/2 && s.label > 0:
		s.adoptLabel(a.rng.Uint64N(s.label), 1)
	case from != s.labelOwner && elapsed < epochLength*2/3:
		s.flows = slices.Delete(s.flows, i, i+1)
	default:
		s.lost[from] = true
	}
}
