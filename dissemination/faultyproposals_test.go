package dissemination

import (
	"bytes"
	"flag"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/coding"
	"grapevine/dissemination/message"
	"grapevine/genesis"
	"grapevine/internal/test/testkit"
	"grapevine/p2p/wire"
)

var proposalSeeds = flag.Uint64("proposal-seeds", 4, "number of seeds of TestRandomProposals")

// proposal is a block of a faulty orderer, with the ID list and the codes to which its header commits.
type proposal struct {
	*block.Block
	list    []byte
	codes   [2]*coding.Code // by message.Part; nil: the block has no coding
	isValid bool
}

// faultyOrderer sends random messages about more proposed blocks than a peer has room for.
type faultyOrderer struct {
	*harness
	set       orderers
	rng       *rand.Rand
	proposals []*proposal
	fetches   []sentMessage
}

// add signs a block. Its header may commit to a wrong body, to a malformed ID list, or to one that begins with the decoy.
func (f *faultyOrderer) add(parent block.Tip, txs []*block.Tx, decoy *block.Tx) *proposal {
	b := f.blockOn(parent, txs)
	h, p := b.Header, &proposal{list: b.List()}
	if h.Coding != 0 {
		p.codes = [2]*coding.Code{b.Code().List, b.Code().Body}
	}
	switch fault := f.rng.IntN(6); {
	case fault == 0 && h.Coding != 0:
		p.codes[1] = coding.New(h.BodyGeometry(), []byte{7})
		h.ShardRoot = p.codes[1].Root()
	case fault == 1 && h.Coding != 0:
		p.list = bytes.Repeat([]byte{7}, len(p.list))
	case fault <= 2:
		copy(p.list, h.ShortKey().List([]block.ID{decoy.ID()}))
	default:
		p.isValid = true
	}
	if h.ShortHash = block.ShortListHash(p.list); h.Coding != 0 {
		p.codes[0] = coding.New(h.ListGeometry(), p.list)
		h.ShortHash = p.codes[0].Root()
	}
	p.Block = block.New(f.orderer.SignHeader(h), txs)
	f.proposals = append(f.proposals, p)
	return p
}

func (f *faultyOrderer) send(from wire.PeerID, m message.Message) {
	f.driver.Receive(from, m.Lane(), message.Encode(m))
}

// step sends a random message, or calls the driver as this peer's orderer does.
func (f *faultyOrderer) step() {
	p, from := f.proposals[f.rng.IntN(len(f.proposals))], []wire.PeerID{"a", "b"}[f.rng.IntN(2)]
	id, part := p.ID(), message.Part(f.rng.IntN(2))
	switch op := f.rng.IntN(16); {
	case op < 2 && p.Coding != 0:
		f.send(from, &message.Announce{Header: p.SignedHeader, MerkleCap: p.codes[1].MerkleCap(), PlannedShards: f.rng.IntN(3)})
	case op < 4:
		m := announce(p.Block, []uint32{1, 2}[:f.rng.IntN(3)]...)
		m.IDList, m.HasIDList, m.Pulled = p.list, true, f.rng.IntN(2) == 0
		f.send(from, m)
	case op < 7 && p.Coding != 0:
		c := p.codes[part]
		for leaf := f.rng.IntN(2); leaf < min(c.DataLeaves()+f.rng.IntN(2), c.Leaves()); leaf++ {
			f.send(from, shardsOf(id, c, part, leaf, 1))
		}
	case op < 10:
		f.answer()
	case op < 11:
		f.send("c", &message.Fetch{RequestID: 1, Block: id, Indexes: []uint32{0, 1}[:f.rng.IntN(3)], Wait: time.Second})
	case op < 12:
		f.send("c", &message.GetShards{ShortBlockID: message.ShortID(id), Part: part, Leaves: []message.Run{{Count: 1}}, Wait: time.Second})
		f.send("c", &message.Pull{Upto: 9, Headers: true})
	case op < 13 && p.isValid:
		_ = f.driver.Spread(f.t.Context(), p.Block)
	case op < 14:
		f.send(from, &message.Txs{Txs: p.Txs[f.rng.IntN(2):][:2], Pushed: true})
	default:
		f.driver.post(func(l *loop, _ time.Time) { l.finality.Want(id) })
	}
}

func (f *faultyOrderer) proposal(id block.ID) *proposal {
	return f.proposals[slices.IndexFunc(f.proposals, func(p *proposal) bool { return p.ID() == id })]
}

// answer answers one of the last requests, perhaps again, with the full IDs or with a part of the transactions.
func (f *faultyOrderer) answer() {
	if len(f.fetches) == 0 {
		return
	}
	s := f.fetches[len(f.fetches)-1-f.rng.IntN(min(len(f.fetches), 4))]
	m := s.msg.(*message.Fetch)
	p, reply := f.proposal(m.Block), &message.FetchReply{RequestID: m.RequestID, Block: m.Block}
	if len(m.Indexes) == 0 || f.rng.IntN(3) == 0 {
		reply.IDs = p.TxIDs()
	} else {
		reply.Indexes = m.Indexes[:len(m.Indexes)-f.rng.IntN(2)]
	}
	for _, i := range reply.Indexes {
		reply.Txs = append(reply.Txs, p.Txs[i])
	}
	f.send(s.to, reply)
}

// round takes some steps while the loop is busy, so that readers and other goroutines act on a state that is outdated when the loop gets
// their results. It checks that the peer serves only transactions that match the ID list.
func (f *faultyOrderer) round() {
	blocked, release := f.blockLoop()
	blocked()
	for range 1 + f.rng.IntN(4) {
		f.step()
	}
	release()
	time.Sleep(time.Duration(f.rng.IntN(40)) * time.Millisecond) // virtual
	for _, s := range f.settle() {
		switch m := s.msg.(type) {
		case *message.Fetch:
			f.fetches = append(f.fetches, s)
		case *message.FetchReply:
			for i, t := range m.Txs {
				if p := f.proposal(m.Block); p.ShortKey().Short(t.ID()) != block.ShortAt(p.list, int(m.Indexes[i])) {
					f.t.Errorf("the peer serves a transaction at index %d, for which the requester penalizes it", m.Indexes[i])
				}
			}
		default:
		}
	}
	for len(f.charges) > 0 {
		if charge := <-f.charges; charge[0] == 'c' {
			f.t.Errorf("an honest neighbour is penalized: %s", charge)
		}
	}
}

// One of four orderers proposes valid and invalid blocks, which displace each other and are announced again in another form while work on
// them is in flight. The peer neither ends nor halts, and appends the sealed blocks.
func TestRandomProposals(t *testing.T) {
	testkit.Slow(t)
	for seed := range *proposalSeeds {
		runHarnessWith(t, harnessConfig{coding: genesis.ReedSolomon, seed: seed}, func(d *harness) {
			f := &faultyOrderer{harness: d, set: d.severalOrderers(), rng: rand.New(rand.NewPCG(seed, 0))}
			d.orderer = f.set[3]
			txs := d.txsOfSize(60, 2500)
			var chain []*block.Block
			for parent := d.ledger.Tip(); len(chain) < 2; txs = txs[30:] {
				if seed%2 == 1 { // the transaction to which wrong ID lists refer
					d.push("a", txs[0])
				}
				var valid *proposal
				for i := 0; i < 6 || valid == nil; i++ {
					time.Sleep(time.Millisecond) // virtual; the blocks differ in their times
					if p := f.add(parent, txs[1+i%20:][:3+3*f.rng.IntN(2)], txs[0]); p.isValid {
						valid = p
					}
				}
				chain, parent = append(chain, valid.Block), valid.Tip()
			}
			for _, i := range f.rng.Perm(2) {
				for range 60 {
					f.round()
				}
				f.send("c", f.set.seal(chain[i], 0, 1, 2))
			}
			for range 30 {
				f.round()
			}
			for _, b := range chain {
				d.spread(b)
			}
			if err := d.driver.Halted(); err != nil || d.ledger.Tip() != chain[1].Tip() {
				d.t.Errorf("seed %d: the ledger ends at height %d, and the peer is halted by %v", seed, d.ledger.Tip().Height, err)
			}
		})
	}
}
