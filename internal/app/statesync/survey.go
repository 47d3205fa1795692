package statesync

import (
	"context"
	"iter"
	"math/rand/v2"
	"slices"
	"sync"

	"grapevine/block"
	"grapevine/internal/app/exchange"
)

// answer is a member's answer to the request for its offers.
type answer struct {
	member block.PublicKey
	offers []exchange.Offer
	err    error
}

// survey asks members for their offers, all at once, and yields the answers as they come.
func (k *Keeper) survey(ctx context.Context, members []block.PublicKey) iter.Seq[answer] {
	return func(yield func(answer) bool) {
		var asking sync.WaitGroup
		defer asking.Wait()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()

		answers := make(chan answer, len(members))
		for _, member := range members {
			asking.Go(func() {
				offers, err := k.cfg.Peers.Offers(ctx, member)
				answers <- answer{member, offers, err}
			})
		}
		for range members {
			if !yield(<-answers) {
				return
			}
		}
	}
}

// whomToAsk returns some neighbours that are no orderers, drawn at random, and the other orderers: all, or only those that need no dial.
func (k *Keeper) whomToAsk(plainMembers int, mayDial bool) []block.PublicKey {
	rules, neighbours := k.rules(), k.cfg.Peers.Neighbours()
	members := slices.DeleteFunc(slices.Clone(neighbours), rules.IsOrderer)
	rand.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
	members = members[:min(len(members), plainMembers)]

	for _, orderer := range rules.Orderers {
		if orderer != k.cfg.Key.Public() && (mayDial || slices.Contains(neighbours, orderer)) {
			members = append(members, orderer)
		}
	}
	return members
}
