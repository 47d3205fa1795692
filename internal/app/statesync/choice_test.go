package statesync

import (
	"slices"
	"testing"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/internal/app/certificate"
	"grapevine/internal/app/exchange"
)

// Members 0 to 3 are the orderers.
var testRules = &chain.Rules{
	Orderers: slices.SortedFunc(slices.Values([]block.PublicKey{member(0), member(1), member(2), member(3)}),
		func(a, b block.PublicKey) int { return slices.Compare(a[:], b[:]) }),
	Threshold: 3,
}

func keyOf(i byte) sig.Key          { return sig.NewKey([32]byte{1, i}) }
func member(i byte) block.PublicKey { return keyOf(i).Public() }
func at(height uint64) optionKey    { return optionKey{height, block.ID{byte(height)}} }

// offer returns a member's offer of the snapshot at a height.
func offer(from byte, height uint64, signers ...byte) answer {
	o := exchange.Offer{Height: height, Manifest: at(height).manifest, Signatures: certificate.Signatures{}}
	for _, i := range signers {
		o.Signatures[member(i)] = certificate.OfSnapshot(o.Manifest).Sign(keyOf(i), testRules.Network)
	}
	return answer{member: member(from), offers: []exchange.Offer{o}}
}

func TestChoiceOfASnapshot(t *testing.T) {
	older, newer := offer(0, 10, 0, 1, 2), offer(1, 20, 1, 2, 3)
	forged := offer(9, 30)
	forged.offers[0].Signatures = newer.offers[0].Signatures

	for name, c := range map[string]struct {
		choice  choice
		held    map[optionKey]presence
		answers []answer
		want    uint64
	}{
		"the newest":                 {answers: []answer{older, newer}, want: 20},
		"signatures add up":          {answers: []answer{offer(0, 30, 0), offer(1, 30, 1), offer(2, 30, 2)}, want: 30},
		"a signer counts once":       {answers: []answer{offer(0, 30, 0, 1), offer(1, 30, 0, 1)}},
		"only orderers count":        {answers: []answer{older, offer(9, 30, 0, 1, 9)}, want: 10},
		"another one's signatures":   {answers: []answer{older, forged}, want: 10},
		"a download resumes":         {held: map[optionKey]presence{at(10): partial}, answers: []answer{older, newer}, want: 10},
		"its blocks are gone":        {held: map[optionKey]presence{at(10): detached}, answers: []answer{newer}, want: 20},
		"not below the state":        {choice: choice{above: 20}, answers: []answer{older, newer}},
		"not a rejected one":         {choice: choice{rejected: []block.ID{at(20).manifest}}, answers: []answer{older, newer}, want: 10},
		"the operator's":             {choice: choice{vouched: at(5).manifest}, answers: []answer{newer, offer(9, 5)}, want: 5},
		"zero vouches for nothing":   {answers: []answer{offer(9, 256)}},
		"not the only orderer's own": {choice: choice{needsWitness: true}, held: map[optionKey]presence{at(20): whole}, answers: []answer{older}, want: 10},
	} {
		var got uint64
		if best := c.choice.best(testRules, c.choice.options(testRules, c.held, c.answers)); best != nil {
			got = best.height
		}
		if got != c.want {
			t.Errorf("%s: the choice is height %d, want %d", name, got, c.want)
		}
	}
}

func TestFalseHeightsNeitherHideASnapshotNorProlongTheSearch(t *testing.T) {
	c := choice{tried: map[optionKey]bool{}, failures: map[block.PublicKey]int{}}
	for attempt := range uint64(exchange.MaxOffers + 1) {
		lie := offer(9, 10, 0, 1, 2)
		lie.offers[0].Height = 100 + attempt

		best := c.best(testRules, c.options(testRules, nil, []answer{lie, offer(0, 10, 0, 1, 2), offer(5, 10)}))
		if best.height != 10 {
			c.failed(best)
			continue
		}
		if !slices.Equal(best.sources, []block.PublicKey{member(5), member(0)}) {
			t.Errorf("the sources are %v, want the plain member and then the orderer", best.sources)
		}
		return
	}
	t.Error("the search does not get to the true offer")
}
