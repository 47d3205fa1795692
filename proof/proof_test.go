package proof

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/test/testkit"
)

// world is a chain whose rules change, with everything that a ledger knows of it.
type world struct {
	t        testing.TB
	genesis  *genesis.Genesis
	orderers []sig.Key // in the order of the rules
	state    *chain.State
	blocks   []chain.Sealed // by height - 1
	nodes    map[[2]uint64]block.ID
	nonce    uint64
	verified chain.Verified // what append does not check
}

var administrator, sender = sig.NewKey([32]byte{50}), sig.NewKey([32]byte{60})

func newWorld(t testing.TB, g genesis.Genesis) *world {
	t.Helper()
	key := sig.NewKey([32]byte{1})
	g.ChainID = "proofs"
	g.Ordering = genesis.Ordering{Type: "solo", Orderer: genesis.PeerID(key.Public())}
	g.Admission = genesis.Admission{Type: "open"}
	made, err := genesis.New(g)
	if err != nil {
		t.Fatal(err)
	}
	return &world{t: t, genesis: made, orderers: []sig.Key{key}, state: chain.AtGenesis(made), nodes: map[[2]uint64]block.ID{}}
}

func amendable() genesis.Genesis {
	return genesis.Genesis{Administrators: genesis.Administrators{Keys: []string{genesis.PeerID(administrator.Public())}, Threshold: 1}}
}

// extend appends a block with count payload transactions.
func (w *world) extend(count int) {
	w.t.Helper()
	txs := make([]*block.Tx, count)
	for i := range txs {
		w.nonce++
		txs[i] = sender.SignTx(w.genesis.ID(), block.TxFields{Nonce: w.nonce, Expiry: 1000, Payload: fmt.Appendf(nil, "payload %d", w.nonce)})
	}
	w.append(txs...)
}

// change appends a closing block, which a key signs: that of the administrator, or of an orderer that begins a new life.
func (w *world) change(key sig.Key, steps ...chain.Step) {
	w.t.Helper()
	c := chain.SignedChange{Change: chain.Change{Rules: w.state.Rules().Number, Steps: steps}}
	c.Sign(key, w.genesis.ID())
	w.append(c.Tx(sender, w.genesis.ID()))
}

func (w *world) append(txs ...*block.Tx) {
	w.t.Helper()
	r, producer := w.state.Rules(), w.orderers[0]
	b := block.New(producer.SignHeader(w.state.Draft(w.state.Tip.TimeNano+int64(1e12), producer.Public(), txs)), txs)
	s := chain.Sealed{Block: b}
	if r.NeedsSeal() {
		id := b.ID()
		s.Seal = &block.Seal{Kind: block.SealByOrderers}
		for i, key := range w.orderers[len(w.orderers)-r.Threshold:] {
			s.Seal.Signers |= 1 << (i + len(w.orderers) - r.Threshold)
			s.Seal.Signatures = append(s.Seal.Signatures, key.Sign(block.DomainSeal, w.genesis.ID(), id[:]))
		}
	}
	c, err := r.CheckSealed(b, s.Seal, w.verified)
	if err != nil {
		w.t.Fatal(err)
	}
	next, err := w.state.Apply(c, func(block.ID) (uint64, error) { return 0, nil })
	if err != nil {
		w.t.Fatal(err)
	}
	for _, n := range next.HistoryNodes() {
		w.nodes[[2]uint64{uint64(n.Level), n.Index}] = n.Hash
	}
	w.state, w.blocks = next, append(w.blocks, s)
}

// fourOrderers appends a change after which three of four orderers must sign.
func (w *world) fourOrderers() {
	w.t.Helper()
	keys, steps := w.orderers, []chain.Step{{Action: chain.SetOrdererThreshold, Value: 3}}
	for i := range 3 {
		key := sig.NewKey([32]byte{byte(i), 7})
		keys, steps = append(keys, key), append(steps, chain.Step{Action: chain.AddOrderer, Key: key.Public()})
	}
	w.change(administrator, steps...)
	slices.SortFunc(keys, func(a, b sig.Key) int { return strings.Compare(a.Public().String(), b.Public().String()) })
	w.orderers = keys
}

func (w *world) node(level uint8, index uint64) (block.ID, error) {
	hash, ok := w.nodes[[2]uint64{uint64(level), index}]
	if !ok {
		return hash, errors.New("no such node")
	}
	return hash, nil
}

// prove returns the proof of a transaction that a peer whose chain ends at tip makes.
func (w *world) prove(tip, height uint64, index int) *Proof {
	w.t.Helper()
	b := w.blocks[height-1]
	head := HeadHeight(&w.blocks[tip-1].Header, &b.Header)
	last := w.blocks[head-1]
	from := &chain.Snapshot{Last: chain.SealedHeader{SignedHeader: last.SignedHeader, Seal: last.Seal}}
	for _, c := range w.blocks[:head] {
		if c.Closing {
			from.Closing = append(from.Closing, c)
		}
	}
	p, err := New(w.state, from, b.Block, index, w.node)
	if err != nil {
		w.t.Fatalf("block %d, tip %d: %v", height, tip, err)
	}
	return p
}

// changing is a chain of 14 blocks. The first orderer is alone up to height 4. The blocks at heights 4 and 9 change the rules, and that at
// height 7 gives an orderer a new life.
func changing(t testing.TB) *world {
	t.Helper()
	w := newWorld(t, amendable())
	w.extend(1)
	w.extend(5)
	w.extend(2)
	w.fourOrderers()
	w.extend(3)
	w.extend(1)
	w.change(w.orderers[2], chain.Step{Action: chain.RenewOrderer, Key: w.orderers[2].Public(), Value: uint64(w.state.Tip.TimeNano)})
	w.extend(7)
	w.change(administrator, chain.Step{Action: chain.SetMaxBlockTxs, Value: 9})
	for range 5 {
		w.extend(2)
	}
	return w
}

// checkAll proves each transaction at each tip, and verifies the proof from its text.
func (w *world) checkAll() {
	w.t.Helper()
	for tip := 1; tip <= len(w.blocks); tip++ {
		for _, b := range w.blocks[:tip] {
			for i, tx := range b.Txs {
				made := w.prove(uint64(tip), b.Height, i)
				p, err := ParseText(made.Text())
				if err != nil {
					w.t.Fatal(err)
				}
				if err := p.Verify(chain.AtGenesis(w.genesis)); err != nil {
					w.t.Errorf("tip %d, block %d, transaction %d: %v", tip, b.Height, i, err)
				}
				if p.Tx.ID() != tx.ID() || p.Block().ID() != b.ID() || int(p.Index) != i {
					w.t.Errorf("tip %d, block %d, transaction %d: the proof is for block %d, transaction %d", tip, b.Height, i, p.Block().Height, p.Index)
				}
			}
		}
	}
}

func TestProofs(t *testing.T) { changing(t).checkAll() }

// In a network with headers of versions 1 and 2, the header of the transaction's block is enough, even after an upgrade.
func TestProofsWithOldHeaders(t *testing.T) {
	for _, coding := range []int{0, genesis.ReedSolomon} {
		w := newWorld(t, genesis.Genesis{Coding: coding})
		for i := range 4 {
			w.extend(i + 1)
		}
		w.checkAll()
		if size := len(w.prove(4, 2, 1).Encode()); size > 700 {
			t.Errorf("the proof has %d bytes", size)
		}
		w.upgrade()
		w.extend(3)
		w.fourOrderers()
		w.extend(2)
		w.checkAll()
	}
}

// A proof with any other bit is not valid.
func TestEachBitCounts(t *testing.T) {
	testkit.Slow(t)
	w := changing(t)
	start := chain.AtGenesis(w.genesis)
	for _, p := range []*Proof{w.prove(14, 2, 3), w.prove(14, 14, 1), w.prove(9, 9, 0), w.prove(3, 2, 0)} {
		raw := p.Encode()
		for i := range raw {
			for bit := range 8 {
				if bit != i%8 && len(raw) > 1000 { // of large proofs one bit of each byte, since most need some signatures
					continue
				}
				raw[i] ^= 1 << bit
				if other, err := Decode(raw); err == nil && other.Verify(start) == nil {
					t.Errorf("the proof of the transaction in block %d is valid with another bit %d of byte %d of %d", p.Block().Height, bit, i, len(raw))
				}
				raw[i] ^= 1 << bit
			}
		}
		for end := range raw {
			if _, err := Decode(raw[:end]); err == nil {
				t.Errorf("the first %d of %d bytes are a proof", end, len(raw))
			}
		}
		if _, err := Decode(append(raw, 0)); err == nil {
			t.Error("a proof with another byte at its end is decoded")
		}
		useless := *p
		useless.Below, useless.BlockPath = nil, []block.ID{{1}}
		if _, err := Decode(useless.Encode()); err == nil {
			t.Error("a proof with an inclusion proof of no block is decoded")
		}
	}
}

// No other character in the base64 of a file means the same.
func TestEachCharacterCounts(t *testing.T) {
	w := newWorld(t, genesis.Genesis{})
	w.extend(3)
	p := w.prove(1, 1, 2)
	if len(p.Encode())%3 == 0 {
		t.Fatal("no bits are left over in the last character of the base64")
	}
	text := p.Text()
	first := strings.Index(string(text), beginMark) + len(beginMark)
	last := strings.Index(string(text), endMark)
	for i := first; i < last; i++ {
		if text[i] == '\n' {
			continue
		}
		others := "Aw=9 "
		if i > last-6 {
			others = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/="
		}
		for _, other := range []byte(others) {
			changed := slices.Clone(text)
			changed[i] = other
			if q, err := ParseText(changed); other != text[i] && err == nil && q.Verify(chain.AtGenesis(w.genesis)) == nil {
				t.Errorf("character %d can be %q instead of %q", i, other, text[i])
			}
		}
	}
}

// A proof survives the changes that e-mail makes to text.
func TestTextSurvivesQuotation(t *testing.T) {
	w := changing(t)
	text := "On Monday Bob wrote:\r\n> " + strings.ReplaceAll(string(w.prove(14, 5, 1).Text()), "\n", " \r\n>> ")
	p, err := ParseText([]byte(text))
	if err == nil {
		err = p.Verify(chain.AtGenesis(w.genesis))
	}
	if err != nil {
		t.Error(err)
	}
	for words, text := range map[string]string{
		"no complete proof":            "hello",
		"begins with the line -----BE": beginMark,
		"several proofs":               text + text,
		"is damaged":                   strings.Replace(text, "AQAA", "AQ-A", 1),
	} {
		if _, err := ParseText([]byte(text)); err == nil || !strings.Contains(err.Error(), words) {
			t.Errorf("the error is %v, want %q in it", err, words)
		}
	}
}

// What does not follow from the genesis is refused, with the reason.
func TestForgedProofs(t *testing.T) {
	w := changing(t)
	for words, forge := range map[string]func(p *Proof){
		"the rules at this height have number 1": func(p *Proof) { p.Closing = p.Closing[:1] },
		"the rules at this height have number 0": func(p *Proof) { p.Closing = p.Closing[1:] },
		"an orderer a new life":                  func(p *Proof) { p.Closing = slices.Insert(slices.Clone(p.Closing), 1, w.blocks[6]) },
		"it has no seal, and 3 orderers":         func(p *Proof) { p.Head.Seal = nil },
		"wrong signature of orderer":             func(p *Proof) { p.Head.Seal = w.blocks[12].Seal },
		"does not follow the closing block":      func(p *Proof) { p.Head = w.prove(5, 5, 0).Head },
		"does not have the block at height 14":   func(p *Proof) { p.Below = &w.blocks[13].Header },
		"the transaction's block at height 3":    func(p *Proof) { p.Below = &w.blocks[2].Header },
		"in the block at height 2":               func(p *Proof) { p.Index = 2 },
		"in the block at height 2: the incl":     func(p *Proof) { p.Tx = w.blocks[1].Txs[0] },
	} {
		p := w.prove(14, 2, 1)
		forge(p)
		if err := p.Verify(chain.AtGenesis(w.genesis)); err == nil || !strings.Contains(err.Error(), words) {
			t.Errorf("the error is %v, want %q in it", err, words)
		}
	}
	other := newWorld(t, genesis.Genesis{})
	if err := w.prove(14, 2, 1).Verify(chain.AtGenesis(other.genesis)); err == nil {
		t.Error("a proof is valid in another network")
	}
}

// An orderer cannot include a transaction that its sender has not signed.
func TestSenderHasSigned(t *testing.T) {
	w := newWorld(t, genesis.Genesis{})
	forged := block.TxFields{Sender: sender.Public(), Expiry: 9, Payload: []byte("all to Bob")}.WithSignature(block.Signature{1})
	h := w.state.Draft(1, w.orderers[0].Public(), []*block.Tx{forged})
	p := &Proof{Head: chain.SealedHeader{SignedHeader: w.orderers[0].SignHeader(h)}, Tx: forged}
	if err := p.Verify(w.state); err == nil || !strings.Contains(err.Error(), "wrong signature for sender") {
		t.Errorf("the error is %v", err)
	}
}

func FuzzDecode(f *testing.F) {
	w := changing(f)
	for _, height := range []uint64{1, 4, 12, 14} {
		f.Add(w.prove(14, height, 0).Encode())
	}
	f.Fuzz(func(t *testing.T, raw []byte) {
		if p, err := Decode(raw); err == nil && !slices.Equal(p.Encode(), raw) {
			t.Errorf("%x is decoded, and encoded as %x", raw, p.Encode())
		}
	})
}
