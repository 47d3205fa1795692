package proof

import (
	"slices"
	"strings"
	"testing"

	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/internal/test/testkit"
)

// After the switch to BFT the threshold follows the number of orderers, without a step that sets it. Both implementations know that.
func TestSealsOfBFTNeedTheQuorum(t *testing.T) {
	testkit.Slow(t)
	w := newWorld(t, amendable())
	w.fourOrderers()
	w.change(administrator, chain.Step{Action: chain.SetOrdering, Value: chain.OrderByBFT})
	keys := slices.Clone(w.orderers)
	var steps []chain.Step
	for i := range 4 {
		key := sig.NewKey([32]byte{byte(i), 8})
		keys, steps = append(keys, key), append(steps, chain.Step{Action: chain.AddOrderer, Key: key.Public()})
	}
	w.change(administrator, steps...)
	slices.SortFunc(keys, func(a, b sig.Key) int { return strings.Compare(a.Public().String(), b.Public().String()) })
	w.orderers = keys
	w.extend(1)

	p := w.prove(4, 4, 0)
	for _, signatures := range []int{6, 5} {
		if seal := p.Head.Seal; len(seal.Signatures) > signatures {
			seal.Signers, seal.Signatures = seal.Signers&(seal.Signers-1), seal.Signatures[1:]
		}
		isValid := signatures == 6
		if err := p.Verify(chain.AtGenesis(w.genesis)); (err == nil) != isValid {
			t.Errorf("with %d of 8 signatures the error is %v", signatures, err)
		}
		if out, err := runPython(t, string(w.genesis.Bytes()), p.Text()); (err == nil) != isValid || !isValid && !strings.Contains(string(out), "too few") {
			t.Errorf("with %d of 8 signatures the second implementation printed %s, %v", signatures, out, err)
		}
	}
}
