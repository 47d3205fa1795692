package spectest

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"grapevine/archive"
	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/test/testkit"
)

// keyOf returns the key whose seed is the SHA-256 of a name.
func keyOf(name string) sig.Key { return sig.NewKey(sha256.Sum256([]byte(name))) }

func peerIDs(names ...string) (ids []string) {
	for _, name := range names {
		ids = append(ids, genesis.PeerID(keyOf(name).Public()))
	}
	return ids
}

func keyStep(a chain.Action, name string) chain.Step {
	return chain.Step{Action: a, Key: keyOf(name).Public()}
}

// example is the chain of the test vectors.
type example struct {
	genesis   *genesis.Genesis
	state     *chain.State
	blocks    []chain.Sealed
	committed map[block.ID]uint64
	nodes     map[[2]uint64]block.ID // of the history, by level and index
}

// newExample returns a chain with four orderers of BFT, a coded block, a marker, two changes of orderers and writers, and a recovery.
func newExample() *example {
	g := testkit.Must(genesis.New(genesis.Genesis{
		ChainID: "specification", Coding: genesis.ReedSolomon, Writers: peerIDs("alice"), Limits: genesis.Limits{MaxLifetime: 1000},
		Ordering:       genesis.Ordering{Type: "bft", Orderers: genesis.NewPeerList(peerIDs("orderer 1", "orderer 2", "orderer 3", "orderer 4")...)},
		Administrators: genesis.Administrators{Keys: peerIDs("administrator 1", "administrator 2", "administrator 3"), Threshold: 2},
		Admission:      genesis.Admission{Type: "list", Peers: peerIDs("member")},
	}))
	e := &example{genesis: g, state: chain.AtGenesis(g), committed: map[block.ID]uint64{}, nodes: map[[2]uint64]block.ID{}}
	add := func(producer string, signers []string, txs ...*block.Tx) {
		e.append(e.sealed(e.draft(producer, txs...), producer, signers...))
	}
	add("orderer 1", orderers(1, 2, 3), e.tx("alice", 1, 0), e.tx("alice", 2, 5), e.tx("alice", 3, 40))
	var large []*block.Tx
	for i, size := range []int{0, 0, 10, 10, 10, 138, 1000, 1000, 6500, 3, 500} {
		large = append(large, e.tx("alice", uint64(10+i), size))
	}
	add("orderer 1", orderers(1, 2, 3, 4), large...)
	add("orderer 2", orderers(2, 3, 4), e.change(keyStep(chain.AddOrderer, "orderer 5"), keyStep(chain.AddWriter, "bob")))
	add("orderer 5", orderers(1, 3, 4, 5), e.tx("bob", 1, 8), keyOf("orderer 2").SignTx(g.ID(), block.TxFields{Kind: block.KindMarker, Nonce: 7, Expiry: 500}))
	add("orderer 5", orderers(2, 3, 4, 5), e.change(keyStep(chain.RemoveOrderer, "orderer 1"), keyStep(chain.RemoveWriter, "alice"),
		chain.Step{Action: chain.SetMaxTxBytes, Value: 10_000}))
	add("orderer 3", orderers(2, 3, 5), e.tx("bob", 2, 8))
	add("administrator 2", []string{"administrator 2", "administrator 3"}, e.change(keyStep(chain.RemoveOrderer, "orderer 2"), keyStep(chain.RemoveOrderer, "orderer 3"),
		keyStep(chain.AddOrderer, "orderer 6"), keyStep(chain.AddOrderer, "orderer 7")))
	add("orderer 6", orderers(4, 6, 7), e.tx("bob", 3, 8))
	return e
}

func orderers(numbers ...int) (names []string) {
	for _, n := range numbers {
		names = append(names, fmt.Sprint("orderer ", n))
	}
	return names
}

func (e *example) tx(sender string, nonce uint64, size int) *block.Tx {
	return keyOf(sender).SignTx(e.genesis.ID(), block.TxFields{Nonce: nonce, Expiry: 900, Payload: filler(fmt.Sprint(sender, nonce), size)})
}

// change returns a change of the current rules that two administrators have signed.
func (e *example) change(steps ...chain.Step) *block.Tx {
	c := chain.SignedChange{Change: chain.Change{Rules: e.state.Rules().Number, Steps: steps}}
	c.Sign(keyOf("administrator 1"), e.genesis.ID())
	c.Sign(keyOf("administrator 3"), e.genesis.ID())
	return c.Tx(keyOf("member"), e.genesis.ID())
}

func (e *example) draft(producer string, txs ...*block.Tx) *block.Block {
	at := time.Date(2026, 1, 1, 0, 0, len(e.blocks), 0, time.UTC)
	return e.state.DraftBlock(at.UnixNano(), keyOf(producer).Public(), txs)
}

// sealed signs a draft, and seals it by orderers or by administrators.
func (e *example) sealed(draft *block.Block, producer string, signers ...string) chain.Sealed {
	b, rules := draft.WithHeader(keyOf(producer).SignHeader(draft.Header)), e.state.Rules()
	if len(signers) == 0 {
		return chain.Sealed{Block: b}
	}
	seal, keys, id := &block.Seal{Kind: block.SealByOrderers}, rules.Orderers, b.ID()
	if rules.IsAdministrator(keyOf(signers[0]).Public()) {
		seal.Kind, keys = block.SealByAdministrators, rules.Administrators
	}
	for i, public := range keys {
		if k := slices.IndexFunc(signers, func(name string) bool { return keyOf(name).Public() == public }); k >= 0 {
			seal.Signers |= 1 << i
			seal.Signatures = append(seal.Signatures, keyOf(signers[k]).Sign(seal.Kind.Domain(), rules.Network, id[:]))
		}
	}
	return chain.Sealed{Block: b, Seal: seal}
}

// after returns the state after a block, if a peer would append it.
func (e *example) after(b chain.Sealed) (*chain.State, error) {
	checked, err := e.state.Rules().CheckSealed(b.Block, b.Seal, chain.Verified{})
	if err == nil {
		err = e.state.CheckFinal(checked)
	}
	if err != nil {
		return nil, err
	}
	return e.state.Apply(checked, func(id block.ID) (uint64, error) { return e.committed[id], nil })
}

func (e *example) append(b chain.Sealed) {
	e.state, e.blocks = testkit.Must(e.after(b)), append(e.blocks, b)
	for _, id := range b.TxIDs() {
		e.committed[id] = b.Height
	}
	for _, n := range e.state.HistoryNodes() {
		e.nodes[[2]uint64{uint64(n.Level), n.Index}] = n.Hash
	}
}

// archive returns the archive of the blocks between two heights.
func (e *example) archive(first, last uint64) ([]byte, error) {
	h := archive.Header{Network: e.genesis.ID(), First: first}
	if below := e.blocks[:first-1]; len(below) > 0 {
		parent := below[len(below)-1]
		closing := slices.DeleteFunc(slices.Clone(below), func(b chain.Sealed) bool { return !b.Closing })
		h.Before = testkit.Must(e.state.Snapshot(chain.SealedHeader{SignedHeader: parent.SignedHeader, Seal: parent.Seal}, closing,
			func(level uint8, index uint64) (block.ID, error) {
				return e.nodes[[2]uint64{uint64(level), index}], nil
			}))
	}
	var file bytes.Buffer
	w := testkit.Must(archive.NewWriter(&file, h))
	for _, b := range e.blocks[first-1 : last] {
		if err := w.Add(b); err != nil {
			return nil, err
		}
	}
	err := w.Close()
	return file.Bytes(), err
}
