package spectest

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/archive"
	"grapevine/block"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/test/testkit"
)

var update = flag.Bool("update", false, "write the vectors in docs/spec/testdata anew")

// hold checks that a file in docs/spec/testdata has the given content.
func hold(t *testing.T, name string, want []byte) {
	t.Helper()
	path := filepath.Join(testdataDir, name)
	if *update {
		if err := os.WriteFile(path, want, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(path); err != nil || !bytes.Equal(got, want) {
		t.Errorf("the code no longer produces docs/spec/testdata/%s (%v): if a format has changed on purpose, specify it and run the test with -update", name, err)
	}
}

func toJSON(v any) []byte { return append(testkit.Must(json.MarshalIndent(v, "", " ")), '\n') }

type blockVector struct {
	Height       uint64   `json:"height"`
	ID           block.ID `json:"id"`
	Transactions int      `json:"transactions"`
	Rules        uint32   `json:"rules_number"`
	Orderers     []string `json:"orderers"`
	Threshold    int      `json:"orderer_threshold"`
	Writers      []string `json:"writers"`
}

// candidate is a block for the height after the example's last one.
type candidate struct {
	About string `json:"about"`
	Valid bool   `json:"valid"`
	Block string `json:"sealed_block"`
}

func idsOf(keys []block.PublicKey) (ids []string) {
	for _, key := range keys {
		ids = append(ids, genesis.PeerID(key))
	}
	return ids
}

// candidates returns valid blocks, and blocks that each break one rule. It checks that the code refuses those for that reason.
func (e *example) candidates(t *testing.T) (list []candidate) {
	add := func(about, refusal string, b chain.Sealed) {
		if _, err := e.after(b); (err == nil) != (refusal == "") || err != nil && !strings.Contains(err.Error(), refusal) {
			t.Errorf("%s: %v, want %q", about, err, refusal)
		}
		list = append(list, candidate{about, refusal == "", hex.EncodeToString(block.AppendSeal(b.Bytes(), b.Seal))})
	}
	const leader = "orderer 6"
	tx, quorum := e.tx("bob", 4, 8), orderers(4, 5, 6)
	with := func(txs ...*block.Tx) chain.Sealed { return e.sealed(e.draft(leader, txs...), leader, quorum...) }
	changed := func(tx *block.Tx, change func(*block.Header)) chain.Sealed {
		draft := e.draft(leader, tx)
		change(&draft.Header)
		return e.sealed(draft, leader, quorum...)
	}
	signed := func(name string, f block.TxFields) *block.Tx { return keyOf(name).SignTx(e.genesis.ID(), f) }
	wrongSeal := e.sealed(e.draft(leader, tx), leader, orderers(4, 5, 6, 7)...)
	wrongSeal.Seal.Signatures[3] = wrongSeal.Seal.Signatures[2]
	lonely := chain.SignedChange{Change: chain.Change{Rules: e.state.Rules().Number, Steps: []chain.Step{keyStep(chain.AddWriter, "alice")}}}
	lonely.Sign(keyOf("administrator 1"), e.genesis.ID())

	add("an ordinary block", "", with(tx))
	add("the latest possible expiry", "", with(signed("bob", block.TxFields{Expiry: 1009})))
	add("no seal", "no seal", e.sealed(e.draft(leader, tx), leader))
	add("two of four orderers have sealed it", "3 must sign", e.sealed(e.draft(leader, tx), leader, orderers(4, 6)...))
	add("the seal has a quorum, and one invalid signature", "wrong signature of orderer", wrongSeal)
	add("a former orderer has produced it", "not by the orderer", e.sealed(e.draft("orderer 1", tx), "orderer 1", quorum...))
	add("the number of earlier rules", "rules with number 2", changed(tx, func(h *block.Header) { h.Params-- }))
	add("the parent's time", "not after its parent's", changed(tx, func(h *block.Header) { h.TimeNano = e.state.Tip.TimeNano }))
	add("a wrong history root", "history", changed(tx, func(h *block.Header) { h.History[0]++ }))
	add("a wrong list hash", "short-ID list", changed(tx, func(h *block.Header) { h.ShortHash[0]++ }))
	add("a wrong shard root", "shards are not", changed(e.tx("bob", 5, 8100), func(h *block.Header) { h.ShardRoot[0]++ }))
	add("a transaction of a removed writer", "not a writer", with(e.tx("alice", 99, 8)))
	add("a transaction of an earlier block", "has been committed", with(e.tx("bob", 3, 8)))
	add("a transaction twice", "twice", with(tx, tx))
	add("a transaction with an invalid signature", "wrong signature", with(tx.WithSignature(e.tx("bob", 3, 8).Signature)))
	add("an expired transaction", "expired", with(signed("bob", block.TxFields{Expiry: 8})))
	add("an expiry beyond max_lifetime", "ahead", with(signed("bob", block.TxFields{Expiry: 1010})))
	add("a marker of a former orderer", "marker", with(signed("orderer 2", block.TxFields{Kind: block.KindMarker, Expiry: 500})))
	add("a change that one of three administrators has signed", "2 must sign", with(lonely.Tx(keyOf("member"), e.genesis.ID())))
	add("a change that removes a key which is not listed", "does not have this key", with(e.change(keyStep(chain.RemoveWriter, "alice"))))
	return list
}

// encodings returns values of the formats that no chain contains.
func (e *example) encodings() map[string]string {
	network, key, closing, last := e.genesis.ID(), keyOf("orderer 6"), e.blocks[6], e.blocks[7]
	request := chain.FreezeRequest{Set: closing.ID()}
	request.Sign(keyOf("administrator 1"), network)
	request.Sign(keyOf("administrator 2"), network)
	answer := chain.Frozen{Set: closing.ID(), SignedHeight: last.Height, SignedID: last.ID(), LastHeight: last.Height, LastID: last.ID()}
	answer.Sign(key, network)
	rival := last.Header
	rival.TimeNano++
	return map[string]string{
		"freeze_request":     hex.EncodeToString(request.Bytes()),
		"freeze_answer":      hex.EncodeToString(answer.Bytes()),
		"evidence_of_kind_1": hex.EncodeToString(chain.Equivocation(last.SignedHeader, key.SignHeader(rival)).Encode()),
		"evidence_of_kind_5": hex.EncodeToString((&chain.SealedHeader{SignedHeader: closing.SignedHeader, Seal: closing.Seal}).Encode()),
	}
}

func TestVectors(t *testing.T) {
	e := newExample()
	var blocks []blockVector
	for _, b := range e.blocks {
		r, _ := e.state.RulesAt(b.Height)
		blocks = append(blocks, blockVector{b.Height, b.ID(), len(b.Txs), r.Number, idsOf(r.Orderers), r.Threshold, idsOf(r.Writers.Keys())})
	}
	coded := e.blocks[1]
	hold(t, "genesis.json", e.genesis.Bytes())
	hold(t, "blocks-000000000001.gva", testkit.Must(e.archive(1, 6)))
	hold(t, "blocks-000000000007.gva", testkit.Must(e.archive(7, 8)))
	hold(t, "chain.json", toJSON(map[string]any{
		"network_id": e.genesis.ID(), "blocks": blocks, "candidates": e.candidates(t), "encodings": e.encodings(),
		"coding": map[string]any{"height": coded.Height, "id_list": hex.EncodeToString(coded.List()), "list": describeCode(coded.Code().List), "body": describeCode(coded.Code().Body)},
	}))

	g := testkit.Must(genesis.Load(filepath.Join(testdataDir, "genesis.json")))
	for _, path := range []string{testdataDir, filepath.Join(testdataDir, "blocks-000000000007.gva")} {
		if v, err := archive.Verify(t.Context(), g, []string{path}, nil); err != nil || v.Tip != e.state.Tip {
			t.Errorf("%s is valid up to height %d: %v", path, v.Tip.Height, err)
		}
	}
}
