package abci

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// outOfSequence rejects as the Cosmos SDK does: each payload is a letter for the account, and the account's next number.
func outOfSequence(txs []string) bool {
	next := map[byte]int{}
	for _, tx := range txs {
		if tx[1:] != strconv.Itoa(next[tx[0]]) {
			return true
		}
		next[tx[0]]++
	}
	return false
}

// executed returns what the application executes of a block, and how many payloads were proposed to it.
func executed(t *testing.T, chain Chain, payloads []string) (written []string, proposed int) {
	f := &fake{rejects: func(txs []string) bool { proposed += len(txs); return outOfSequence(txs) }}
	c, _ := connect(t, f.dial, t.TempDir())
	c.Chain = chain
	executeAndCommit(t, c, blockOf(1, payloads...))
	return f.written, proposed
}

func TestOneBadTransactionCostsOnlyItself(t *testing.T) {
	for payloads, want := range map[string][2]string{ // by prefix, and by halves
		"x0 a0 b0 c0 d0 e0 f0 x0": {"x0 a0 b0 c0 d0 e0 f0", ""},
		"a0 a1 a2 a3 a4 a5 a6 x9": {"a0 a1 a2 a3 a4 a5 a6", "a0 a1 a2 a3"},
	} {
		for i, chain := range []Chain{{}, {SkipsByHalves: func(uint64) bool { return true }}} {
			if got, _ := executed(t, chain, strings.Fields(payloads)); strings.Join(got, " ") != want[i] {
				t.Errorf("of %q the application has executed %q, want %q", payloads, got, want[i])
			}
		}
	}
}

// The search gives what judging one transaction after another would.
func TestSearchByPrefixIsExact(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for _, c := range slices.Concat(slices.Repeat([][2]int{{32, 16}, {32, 32}, {9, 3}}, 10), [][2]int{{2000, 1}, {2000, 4}}) {
		size, bad := c[0], c[1]
		var payloads, want []string
		for i := range size - bad {
			payloads = append(payloads, fmt.Sprintf("%c%d", 'a'+i%3, i/3))
		}
		want = slices.Clone(payloads)
		for range bad {
			at, payload := random.IntN(len(payloads)+1), "x9"
			if at > 0 && random.IntN(2) == 0 {
				payload = payloads[random.IntN(at)]
			}
			payloads = slices.Insert(payloads, at, payload)
		}
		if got, _ := executed(t, Chain{}, payloads); !slices.Equal(got, want) {
			t.Errorf("of %d payloads with %d bad ones it has executed %d: %.200s", size, bad, len(got), fmt.Sprint(payloads))
		}
	}
}

// Every other payload is bad or repeated, so that an exact search would propose the block several hundred times.
func TestManyBadTransactionsHaveABoundedCost(t *testing.T) {
	var payloads []string
	const accounts = 200
	for i := range accounts {
		good := string([]byte{byte(i + 50), '0'})
		payloads = append(payloads, good, good, "!9", good)
	}
	got, proposed := executed(t, Chain{}, payloads)
	if len(got) != accounts || proposed > (searchBudget+15)*len(payloads) {
		t.Errorf("it has executed %d of %d, and was proposed the block %d times", len(got), accounts, proposed/len(payloads))
	}
}
