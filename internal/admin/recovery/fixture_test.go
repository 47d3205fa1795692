package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/admin/change"
)

// network is a chain whose members are structs. The first four keys are its orderers, and the fifth is another member.
type network struct {
	t              *testing.T
	keys           []sig.Key
	administrators []change.Key
	start          *chain.State
	members        []*fakeMember // those that run
	heard          []*apipb.Orderer
	file           string
	nonce          uint64
}

// inNetwork runs a test in virtual time. Orderers 0 and 1 are lost, and the members 2, 3 and 4 have one sealed block.
func inNetwork(t *testing.T, administrators int, test func(*network)) {
	t.Helper()
	inNetworkOf(t, change.Raft, administrators, test)
}

// inNetworkOf is like inNetwork, with an ordering protocol.
func inNetworkOf(t *testing.T, protocol string, administrators int, test func(*network)) {
	t.Helper()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		n := &network{t: t, file: filepath.Join(dir, "recovery.json")}
		var orderers, ids []string
		for i := range 5 {
			n.keys = append(n.keys, sig.NewKey([32]byte{byte(i + 1)}))
			orderers = append(orderers, n.id(i))
		}
		for i := range administrators {
			key := change.Key{Key: sig.NewKey([32]byte{byte(50 + i)}), Path: filepath.Join(dir, fmt.Sprint(i, ".key"))}
			n.administrators, ids = append(n.administrators, key), append(ids, genesis.PeerID(key.Public()))
		}
		g, err := genesis.New(genesis.Genesis{
			ChainID: "test", Admission: genesis.Admission{Type: "open"}, Ordering: genesis.Ordering{Type: protocol, Orderers: genesis.NewPeerList(orderers[:4]...)},
			Administrators: genesis.Administrators{Keys: ids, Threshold: change.Majority(administrators)},
		})
		if err != nil {
			t.Fatal(err)
		}
		n.start = chain.AtGenesis(g)
		first := n.sealed(n.propose(n.start, 0))
		for i := 2; i < 5; i++ {
			m := &fakeMember{n: n, index: i, state: n.start}
			if err := m.append(first); err != nil {
				t.Fatal(err)
			}
			n.members = append(n.members, m)
		}
		test(n)
	})
}

func (n *network) id(i int) string { return genesis.PeerID(n.keys[i].Public()) }

func (n *network) member(i int) *fakeMember { return n.members[i-2] }

func (n *network) public(indexes ...int) (keys []block.PublicKey) {
	for _, i := range indexes {
		keys = append(keys, n.keys[i].Public())
	}
	return keys
}

// propose returns a new valid block of an orderer, unless an edit makes it invalid.
func (n *network) propose(on *chain.State, producer int, edits ...func(*block.Header)) *block.Block {
	n.nonce++
	return n.proposeTx(on, producer, n.keys[4].SignTx(on.Rules().Network, block.TxFields{Nonce: n.nonce, Expiry: 100}), edits...)
}

func (n *network) proposeTx(on *chain.State, producer int, tx *block.Tx, edits ...func(*block.Header)) *block.Block {
	h := on.Draft(time.Now().UnixNano(), n.keys[producer].Public(), []*block.Tx{tx})
	for _, edit := range edits {
		edit(&h)
	}
	return block.New(n.keys[producer].SignHeader(h), []*block.Tx{tx})
}

// sealed returns a block with the signatures of all orderers.
func (n *network) sealed(b *block.Block) chain.Sealed {
	id, rules, s := b.ID(), n.start.Rules(), &block.Seal{Kind: block.SealByOrderers, Signers: 0b1111}
	for _, orderer := range rules.Orderers {
		key := n.keys[slices.IndexFunc(n.keys, func(k sig.Key) bool { return k.Public() == orderer })]
		s.Signatures = append(s.Signatures, key.Sign(block.DomainSeal, rules.Network, id[:]))
	}
	return chain.Sealed{Block: b, Seal: s}
}

// run runs a recovery with all members, and by default with the key of the first administrator.
func (n *network) run(o Options) (*Result, error) {
	ctx, cancel := context.WithTimeout(n.t.Context(), time.Minute)
	defer cancel()
	var given []Member
	for _, m := range n.members {
		given = append(given, m)
	}
	if o.File, o.Progress = n.file, io.Discard; o.Keys == nil {
		o.Keys = n.administrators[:1]
	}
	return Run(ctx, given, o)
}

// recovers checks that a recovery succeeds, and that an honest member continues with the given blocks and a closing block.
func (n *network) recovers(o Options, want ...*block.Block) {
	n.t.Helper()
	res, err := n.run(o)
	if err != nil {
		n.t.Fatal(err)
	}
	got := n.member(3).chain[1:]
	if len(got) != len(want)+1 || !got[len(want)].Closing || res.Height != got[len(want)].Height {
		n.t.Fatalf("the recovery ends at height %d, and has added %d blocks: want %d and a closing block", res.Height, len(got), len(want))
	}
	for i, b := range want {
		if got[i].ID() != b.ID() {
			n.t.Errorf("the chain has another block at height %d", b.Height)
		}
	}
}

// refuses checks that a recovery fails with an error that has all the words, before the administrator has sealed anything.
func (n *network) refuses(o Options, words ...string) {
	n.t.Helper()
	_, err := n.run(o)
	for _, word := range words {
		if err == nil || !strings.Contains(err.Error(), word) {
			n.t.Fatalf("the error is %v, want one with %q", err, word)
		}
	}
	if r, err := readState(n.file); err == nil && r.HasBlocks() {
		n.t.Fatal("the file has blocks for the administrators to seal")
	}
}

// fakeMember is an honest Member, unless its last fields make it lie.
type fakeMember struct {
	n      *network
	index  int
	state  *chain.State
	chain  []chain.Sealed
	log    []*block.Block
	signed *block.Block // nil: none
	term   uint64
	frozen bool
	halted string // the reason; empty: the member has not halted

	certificate []byte
	isStalled   bool // it has waited long for a block

	editRules  func(*apipb.Rules)
	editDraft  func(*block.Header)
	editFrozen func(*chain.Frozen)
	submitErr  error
}

func (m *fakeMember) TestConnections(context.Context, []string) ([]*apipb.PeerPair, error) {
	return nil, nil
}

// after returns the member's state after more blocks.
func (m *fakeMember) after(blocks ...chain.Sealed) (*chain.State, error) {
	state := m.state
	for _, b := range blocks {
		checked, err := state.Rules().CheckSealed(b.Block, b.Seal, chain.Verified{})
		if err != nil {
			return nil, err
		}
		state, err = state.Apply(checked, func(id block.ID) (uint64, error) {
			return uint64(1 + slices.IndexFunc(m.chain, func(b chain.Sealed) bool { return b.Txs[0].ID() == id })), nil
		})
		if err != nil {
			return nil, err
		}
	}
	return state, nil
}

func (m *fakeMember) append(b chain.Sealed) error {
	state, err := m.after(b)
	if err == nil {
		m.state, m.chain = state, append(m.chain, b)
	}
	return err
}

func (m *fakeMember) Addr() string { return fmt.Sprint("member-", m.index) }

func (m *fakeMember) Status(context.Context) (*apipb.GetStatusResponse, error) {
	tip := m.chain[len(m.chain)-1]
	s := &apipb.GetStatusResponse{PeerId: m.n.id(m.index), GenesisId: tip.Genesis.String(), Height: tip.Height, TipId: tip.ID().String(), Orderers: slices.Clone(m.n.heard), Halted: m.halted}
	s.Ready = !m.isStalled && !m.frozen && m.halted == ""
	for _, other := range m.n.members {
		s.Orderers = append(s.Orderers, &apipb.Orderer{PeerId: m.n.id(other.index), Reachable: true, LastHeard: 1, NotVoting: other == m && m.frozen})
	}
	return s, nil
}

func (m *fakeMember) Members(context.Context) (*apipb.GetMembersResponse, error) {
	res := &apipb.GetMembersResponse{}
	for _, other := range m.n.members {
		res.Members = append(res.Members, &apipb.Member{PeerId: m.n.id(other.index), State: "alive", Height: other.chain[len(other.chain)-1].Height})
	}
	return res, nil
}

func (m *fakeMember) Member(context.Context, string) (*apipb.GetMemberResponse, error) {
	return &apipb.GetMemberResponse{}, nil
}

func (m *fakeMember) Rules(context.Context, uint64, uint64) (*apipb.GetRulesResponse, error) {
	r := m.state.Rules()
	res := &apipb.GetRulesResponse{Rules: &apipb.Rules{
		Number: r.Number, Amendable: true, Orderers: change.IDs(r.Orderers), OrdererThreshold: uint32(r.Threshold),
		Administrators: change.IDs(r.Administrators), AdministratorThreshold: uint32(r.AdministratorThreshold),
		Limits: &apipb.Limits{MaxTxBytes: uint64(r.Limits.MaxTxBytes), MaxBodyBytes: uint64(r.Limits.MaxBodyBytes), MaxBlockTxs: uint64(r.Limits.MaxBlockTxs), MaxLifetime: r.Limits.MaxLifetime},
	}}
	if r.BFT {
		res.Rules.Ordering = change.BFT
	}
	for _, height := range slices.Backward(m.state.ChangedAt()) {
		res.Changes = append(res.Changes, &apipb.RulesChange{Height: height})
	}
	if m.editRules != nil {
		m.editRules(res.Rules)
	}
	return res, nil
}

func (m *fakeMember) Block(_ context.Context, req *apipb.GetBlockRequest) (*apipb.Block, error) {
	for _, b := range m.chain {
		if b.Height == req.Height {
			return &apipb.Block{Header: &apipb.Header{Id: b.ID().String()}, Body: &apipb.Body{Raw: b.Bytes(), Seal: block.AppendSeal(nil, b.Seal)}}, nil
		}
	}
	return nil, errors.New("no such block")
}

func (m *fakeMember) FreezeOrderer(_ context.Context, raw []byte) (*apipb.FreezeOrdererResponse, error) {
	request, err := chain.DecodeFreezeRequest(raw)
	if err == nil {
		err = m.state.Rules().VerifyFreeze(request)
	}
	if err != nil {
		return nil, err
	}
	f, res := &chain.Frozen{Set: request.Set, Term: m.term}, &apipb.FreezeOrdererResponse{Certificate: m.certificate}
	if m.signed != nil {
		f.SignedHeight, f.SignedID = m.signed.Height, m.signed.ID()
	}
	for _, b := range m.log {
		res.Blocks, f.LastID = append(res.Blocks, b.Bytes()), b.ID()
	}
	if m.editFrozen != nil {
		m.editFrozen(f)
	}
	f.Sign(m.n.keys[m.index], m.state.Rules().Network)
	m.frozen, res.Frozen = true, f.Bytes()
	return res, nil
}

func (m *fakeMember) DraftRecovery(_ context.Context, req *apipb.DraftRecoveryRequest) ([]byte, error) {
	var unsealed []chain.Sealed
	for _, raw := range req.Blocks {
		b, err := block.Decode(raw)
		if err != nil {
			return nil, err
		}
		unsealed = append(unsealed, chain.Sealed{Block: b})
	}
	state, err := m.after(unsealed...)
	tx, txErr := block.DecodeTx(req.Tx)
	producer, keyErr := genesis.ParsePeerID(req.Producer)
	if err := errors.Join(err, txErr, keyErr); err != nil {
		return nil, err
	}
	h := state.Draft(time.Now().UnixNano(), producer, []*block.Tx{tx})
	if m.editDraft != nil {
		m.editDraft(&h)
	}
	return h.Bytes(), nil
}

func (m *fakeMember) SubmitRecovery(_ context.Context, blocks [][]byte) error {
	for _, raw := range blocks {
		b, seal, err := block.DecodeSealed(raw)
		if err = cmp.Or(m.submitErr, err); err == nil && b.Height > m.state.Tip.Height {
			err = m.append(chain.Sealed{Block: b, Seal: seal})
		}
		if err != nil {
			return err
		}
	}
	return nil
}
