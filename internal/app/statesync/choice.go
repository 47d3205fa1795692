package statesync

import (
	"bytes"
	"cmp"
	"slices"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/app/certificate"
	"grapevine/internal/app/exchange"
)

// presence says how much of a certified snapshot this peer has. A greater value is tried first.
type presence int

const (
	detached presence = iota - 1 // the ledger lacks blocks above it, which the others have probably pruned
	absent
	partial // it lacks chunks
	whole
)

// optionKey identifies an option. The height is a claim until the manifest has arrived, so a false one makes an option of its own.
type optionKey struct {
	height   uint64
	manifest block.ID
}

// option is a snapshot that might be restored.
type option struct {
	optionKey
	presence   presence
	signatures certificate.Signatures // the valid ones of current orderers, from all offers
	sources    []block.PublicKey      // the members that offer it, orderers last
}

// choice decides which snapshot to try next, during one search. It does no I/O.
type choice struct {
	above    uint64
	below    uint64 // 0: any height
	vouched  block.ID
	rejected []block.ID
	avoided  []string // see failedRestore.triedLast
	// doubtsOwn means that a snapshot on this disk may be the cause of a failure, so it gains nothing by being there.
	doubtsOwn bool
	// needsWitness means that a certificate does not suffice, and another member must hold the snapshot too. It is for the only
	// orderer after its replica has diverged, since it has certified its own wrong state.
	needsWitness bool

	tried    map[optionKey]bool
	failures map[block.PublicKey]int // how many of its offers have led to nothing
}

// options merges what this peer holds with the members' offers, and returns the options that are left, the best first.
func (c *choice) options(rules *chain.Rules, held map[optionKey]presence, answers []answer) []*option {
	var all []*option
	find := func(key optionKey) *option {
		i := slices.IndexFunc(all, func(o *option) bool { return o.optionKey == key })
		if i < 0 {
			i = len(all)
			all = append(all, &option{optionKey: key, presence: held[key], signatures: certificate.Signatures{}})
		}
		return all[i]
	}

	for key := range held {
		find(key)
	}
	for _, a := range answers {
		// Without this limit, a member could keep the search going with ever new claims.
		if c.failures[a.member] >= exchange.MaxOffers {
			continue
		}
		for _, offer := range a.offers {
			o := find(optionKey{offer.Height, offer.Manifest})
			o.addSource(a.member, rules.IsOrderer(a.member))
			certificate.OfSnapshot(o.manifest).Collect(rules, o.signatures, offer.Signatures)
		}
	}

	all = slices.DeleteFunc(all, func(o *option) bool {
		isTooHigh := c.below > 0 && o.height >= c.below
		return isTooHigh || o.height <= c.above || c.tried[o.optionKey] || slices.Contains(c.rejected, o.manifest)
	})
	slices.SortFunc(all, func(a, b *option) int {
		return cmp.Or(cmp.Compare(c.rank(b), c.rank(a)), cmp.Compare(b.height, a.height), bytes.Compare(a.manifest[:], b.manifest[:]))
	})
	return all
}

// rank returns the presence by which an option is sorted.
func (c *choice) rank(o *option) presence {
	isOffered := len(o.sources) > 0
	switch {
	case slices.Contains(c.avoided, o.manifest.String()):
		return detached - 1
	case o.presence == detached && isOffered: // whoever offers it keeps its blocks
		return absent
	case c.doubtsOwn && !isOffered:
		return detached
	case c.doubtsOwn && o.presence == whole:
		return absent
	}
	return o.presence
}

func (o *option) addSource(member block.PublicKey, isOrderer bool) {
	switch {
	case slices.Contains(o.sources, member):
	case isOrderer:
		o.sources = append(o.sources, member)
	default:
		o.sources = slices.Insert(o.sources, 0, member)
	}
}

// best returns the option that the operator vouches for, or else the first certified one, or nil.
func (c *choice) best(rules *chain.Rules, options []*option) *option {
	for _, o := range options {
		if c.vouchesFor(o.manifest) {
			return o
		}
	}
	for _, o := range options {
		isCertified := o.presence != absent || len(o.signatures) >= rules.Threshold
		if isCertified && (!c.needsWitness || len(o.sources) > 0) {
			return o
		}
	}
	return nil
}

func (c *choice) vouchesFor(manifest block.ID) bool {
	return c.vouched != block.ID{} && manifest == c.vouched
}

// failed records that an option could not be fetched.
func (c *choice) failed(o *option) {
	c.tried[o.optionKey] = true
	for _, member := range o.sources {
		c.failures[member]++
	}
}
