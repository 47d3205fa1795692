package abci

import (
	"context"
	"slices"

	"grapevine/app"
)

// searchBudget is how many times its own size a search may propose for a block. An exact search proposes the accepted transactions again
// for each rejected one, so without a budget a client could make the cost grow with the square of the block's size.
//
// The search decides the application's state, so nothing in this file may change without a new value of the rule for skipping.
const searchBudget = 64

// prefixSearch finds the acceptable transactions of a rejected block. It judges each after the accepted ones before it.
type prefixSearch struct {
	c        *Client
	b        app.Block
	accepted []int
}

// searchByPrefix returns the indices of the transactions to execute. If the rejected ones exhaust the budget, the rest of the block first
// loses its repeated payloads and all that is unacceptable by itself, which is cheap, and then gets a second budget.
func (c *Client) searchByPrefix(ctx context.Context, b app.Block, all []int) ([]int, error) {
	s := &prefixSearch{c: c, b: b}
	rest, err := s.extend(ctx, all, len(all))
	if rest = s.withoutRepeats(rest); len(rest) > 1 && err == nil {
		rest, err = c.bisect(ctx, b, rest)
	}
	if err == nil {
		_, err = s.extend(ctx, rest, 0)
	}
	return s.accepted, err
}

// extend accepts what it can of the candidates, and returns those that the budget has left undecided. The accepted transactions are known
// to be rejected with the first suspects candidates, unless suspects is 0.
func (s *prefixSearch) extend(ctx context.Context, candidates []int, suspects int) (undecided []int, err error) {
	budget := 0
	for _, tx := range s.b.Txs {
		budget += searchBudget * tx.Size()
	}
	// The stride is the number of candidates to try while none is suspected. It begins at the distance between the last two rejected ones.
	for stride, run := len(candidates), 0; len(candidates) > 0; {
		if suspects == 1 {
			candidates, suspects, stride, run = candidates[1:], 0, max(run, 1), 0
			continue
		}
		n := min(stride, len(candidates))
		if suspects > 0 {
			n = suspects / 2
		}
		indices := slices.Concat(s.accepted, candidates[:n])
		part := partOf(s.b, indices)
		for _, tx := range part.Txs {
			budget -= tx.Size()
		}
		if budget < 0 {
			return candidates, nil
		}
		isAccepted, err := s.c.propose(ctx, encodeBlock(part, false))
		switch {
		case err != nil:
			return nil, err
		case !isAccepted:
			suspects = n
			continue
		case suspects > 0:
			suspects -= n
		default:
			stride = 2 * n
		}
		s.accepted, candidates, run = indices, candidates[n:], run+n
	}
	return nil, nil
}

// withoutRepeats returns the candidates whose payload is neither accepted already, nor that of an earlier candidate.
func (s *prefixSearch) withoutRepeats(candidates []int) (first []int) {
	seen := map[string]bool{}
	for i, index := range slices.Concat(s.accepted, candidates) {
		payload := string(s.b.Txs[index].Payload)
		if !seen[payload] && i >= len(s.accepted) {
			first = append(first, index)
		}
		seen[payload] = true
	}
	return first
}
