package outcome

import (
	"cmp"
	"math"
	"slices"
	"sort"

	"grapevine/block"
)

// sentTx is an acknowledged transaction in the sequence that one key has sent to one peer.
type sentTx struct {
	id          block.ID
	request     int // index of its request
	nextRequest int // see txFate
	position    int // in the chain; a transaction in no block is behind all others
}

// overtaken returns the acknowledged transactions that a later one of the same key and peer precedes in the chain.
// The caller holds mu.
func (r *TxRecorder) overtaken() map[block.ID]bool {
	type client struct{ peer, sender int }
	sequences := map[client][]sentTx{}
	for i, q := range r.requests {
		for _, id := range q.ids {
			if f := r.txs[id]; f.acknowledged {
				c := client{q.peer, f.sender}
				sequences[c] = append(sequences[c], sentTx{id, i, f.nextRequest, cmp.Or(f.position, math.MaxInt)})
			}
		}
	}

	overtaken := map[block.ID]bool{}
	for _, sent := range sequences {
		markOvertaken(sent, overtaken)
	}
	return overtaken
}

// markOvertaken checks one sequence. A transaction is later than another if it follows it in the same request, or was
// sent after the other's acknowledgement. Requests that overlap have no order.
func markOvertaken(sent []sentTx, overtaken map[block.ID]bool) {
	lowestFrom := make([]int, len(sent)+1) // by index: the lowest position from that transaction on
	lowestFrom[len(sent)] = math.MaxInt
	request := -1
	lowestInRequest := math.MaxInt

	for i, t := range slices.Backward(sent) {
		if t.request != request {
			request = t.request
			lowestInRequest = math.MaxInt
		}
		lowestInRequest = min(lowestInRequest, t.position)
		lowestFrom[i] = min(lowestFrom[i+1], t.position)

		firstLater := i + sort.Search(len(sent)-i, func(k int) bool { return sent[i+k].request >= t.nextRequest })
		if min(lowestInRequest, lowestFrom[firstLater]) < t.position {
			overtaken[t.id] = true
		}
	}
}
