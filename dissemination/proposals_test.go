package dissemination

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/coding"
	"grapevine/dissemination/message"
	"grapevine/genesis"
	"grapevine/internal/dissemination/finality"
	"grapevine/internal/test/testkit"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// spread calls Spread, and returns the messages that the driver sends.
func (d *harness) spread(b *block.Block) []sentMessage {
	d.t.Helper()
	if err := d.driver.Spread(d.t.Context(), b); err != nil {
		d.t.Fatal(err)
	}
	return d.settle()
}

// A faulty orderer announces a block, and withholds its body. A leader that has the block in its log serves it nevertheless.
func TestSpreadOfAWithheldBlock(t *testing.T) {
	runHarness(t, func(d *harness) {
		set := d.severalOrderers()
		withheld := d.propose(set[3], d.txs(1)...)
		d.receive("a", announce(withheld))
		d.driver.PeerDown("a")
		d.spread(withheld)
		replies := find[*message.FetchReply](d.receive("b", &message.Fetch{RequestID: 1, Block: withheld.ID(), Indexes: []uint32{0}, Wait: time.Second}), "b")
		if len(replies) != 1 || len(replies[0].Txs) != 1 {
			t.Errorf("the answers are %+v, want the transaction", replies)
		}
		if d.receive("b", set.seal(withheld, 0, 1, 2)); d.ledger.Tip() != withheld.Tip() {
			t.Errorf("the chain ends with %+v, want the withheld block", d.ledger.Tip())
		}
	})
}

// A faulty orderer announces a coded block as shards and withholds them, or gives it to one orderer without shards. The other orderers wait
// for shards, and get them from the leader.
func TestSpreadOfABlockWithoutShards(t *testing.T) {
	for _, isWithheld := range []bool{true, false} {
		runCodedHarness(t, func(d *harness) {
			set, txs := d.severalOrderers(), d.txsOfSize(4, 10_000)
			b := d.propose(set[3], txs...)
			if isWithheld {
				d.receive("a", announceShards(b, 0))
			} else {
				d.push("a", txs...)
				d.receive("a", announce(b))
			}
			if b.Coding == 0 || isWithheld != (d.driver.blocks.checked(b.ID()) == nil) {
				t.Fatalf("withheld: %v: the block is not as the test needs it", isWithheld)
			}
			d.driver.PeerDown("a")
			if sent := find[*message.Shards](d.spread(b), ""); len(sent) == 0 {
				t.Errorf("withheld: %v: no shards were sent", isWithheld)
			}
			pulled := find[*message.Announce](d.receive("b", &message.Pull{Tip: 1, Upto: 9, Headers: true}), "b")
			if len(pulled) != 1 || !pulled[0].Complete || pulled[0].HasIDList {
				t.Errorf("withheld: %v: a pull does not bring the announcement of complete shards", isWithheld)
			}
			if d.receive("b", set.seal(b, 0, 1, 2)); d.ledger.Tip() != b.Tip() {
				t.Errorf("withheld: %v: the chain ends with %+v, want the block", isWithheld, d.ledger.Tip())
			}
		})
	}
}

// A faulty orderer has an honest one propose many blocks at one height. The peer keeps few of them, so that its pulls remain valid.
func TestManyOwnProposals(t *testing.T) {
	runHarness(t, func(d *harness) {
		set := d.severalOrderers()
		var last *block.Block
		for _, tx := range d.txs(message.MaxKnown + 1) {
			last = d.propose(set[0], tx)
			d.spread(last)
		}
		if n := len(d.driver.blocks.byID); n > 6 {
			t.Errorf("%d blocks are kept", n)
		}
		time.Sleep(3 * time.Second) // virtual; the harness decodes each message
		if pulls := find[*message.Pull](d.settle(), ""); len(pulls) == 0 {
			t.Error("no valid pull was sent")
		}
		if d.receive("b", set.seal(last, 0, 1, 2)); d.ledger.Tip() != last.Tip() {
			t.Errorf("the chain ends with %+v, want the last block", d.ledger.Tip())
		}
	})
}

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

// A new leader waits for the block of each round change's certificate. The first of them can displace others like the last.
func TestLeaderWaitsForManyBlocks(t *testing.T) {
	runHarness(t, func(d *harness) {
		d.orderer = d.severalOrderers(toBFT)[3]
		txs := d.txs(5)
		for i := range 4 {
			d.receive("a", announce(d.block(txs[i:i+1]), 0))
		}
		b := d.block(txs[4:])
		defer d.await(b.ID())()
		d.driver.post(func(l *loop, _ time.Time) {
			for i := range byte(block.MaxSigners) {
				l.finality.Want(block.ID{i})
			}
		})
		if d.receive("b", announce(b, 0)); d.driver.blocks.checked(b.ID()) == nil {
			t.Error("the leader does not get the block")
		}
	})
}

// A new leader waits for a block of each of 21 faulty orderers. Its pulls leave room on the lane that carries its votes.
func TestWaitingForManyBlocksCausesFewPulls(t *testing.T) {
	runHarness(t, func(d *harness) {
		other := p2p.PeerIDFromKey(d.severalOrderers(toBFT)[3].Public())
		d.driver.PeerUp(other, wire.Hello{Base: 1})
		ctx, stop := context.WithCancel(d.t.Context())
		defer stop()
		for i := range byte(21) {
			go d.driver.ProposedByID(ctx, d.ledger.Tip().Height+1, block.ID{i})
		}
		const rounds = 10
		pulls := 0
		for range rounds {
			time.Sleep(finality.ProposalTimeout) // virtual
			pulls += len(find[*message.Pull](d.settle(), other))
		}
		if load := float64(pulls) * pullCost.Seconds() / (rounds * finality.ProposalTimeout).Seconds(); pulls < rounds || load > 0.2 {
			d.t.Errorf("%d pulls take %.0f %% of the lane", pulls, 100*load)
		}
	})
}

// A thief among the orderers proposes many blocks. The peer keeps one of them, halts nowhere, and appends the honest orderer's block.
func TestManyProposals(t *testing.T) {
	runHarness(t, func(d *harness) {
		set, txs := d.severalOrderers(), d.txs(30)
		for _, tx := range txs[1:] {
			d.receive("a", announce(d.propose(set[3], tx), 0))
		}
		invalid := d.propose(set[3], txs[1], txs[1])
		d.receive("b", announce(invalid, 0, 1))
		if n := len(d.driver.blocks.byID); n > 2 {
			t.Errorf("%d proposed blocks are kept", n)
		}
		honest := d.propose(set[0], txs[0])
		d.receive("b", set.seal(honest, 0, 1, 2))
		d.receive("b", announce(honest, 0))
		if d.ledger.Tip() != honest.Tip() {
			t.Errorf("the chain ends with %+v, want the honest orderer's block: halted by %v", d.ledger.Tip(), d.driver.Halted())
		}
		d.wantNoCharge()
	})
}

// An orderer gets a proposed block through the driver, asks for it if nobody sends it, and learns that it is invalid.
func TestProposedBlocksForAnOrderer(t *testing.T) {
	runHarness(t, func(d *harness) {
		set, txs := d.severalOrderers(), d.txs(3)
		b, invalid := d.propose(set[1], txs[0]), d.propose(set[1], txs[1], txs[1])
		got := make(chan error, 1)
		wait := func(want *block.Block) {
			go func() {
				b, err := d.driver.Proposed(d.t.Context(), &want.SignedHeader)
				if err == nil && b.ID() != want.ID() {
					err = errors.New("another block")
				}
				got <- err
			}()
		}
		wait(b)
		d.settle()
		d.receive("a", announce(b, 0))
		if err := <-got; err != nil {
			t.Error(err)
		}
		wait(invalid)
		d.settle()
		d.receive("a", announce(invalid, 0, 1))
		if err := <-got; !errors.Is(err, ErrInvalidProposal) {
			t.Errorf("the error for an invalid block is %v", err)
		}
		own := d.propose(set[3], txs[2])
		if err := d.driver.Spread(d.t.Context(), own); err != nil {
			t.Fatal(err)
		}
		if sent := find[*message.Announce](d.settle(), ""); len(sent) != 3 {
			t.Errorf("the orderer's own block was announced %d times, want to 3 neighbours", len(sent))
		}
		m := set.seal(own, 0, 1, 2)
		d.driver.Seal(own.Height, own.ID(), m.Seal)
		if sent := find[*message.Seal](d.settle(), ""); len(sent) != 3 {
			t.Errorf("the seal was sent %d times, want to 3 neighbours", len(sent))
		}
		if d.ledger.Tip() != own.Tip() {
			t.Errorf("the chain ends with %+v, want the own block", d.ledger.Tip())
		}
	})
}

// The blocks of later rounds displace an earlier one. Spread brings that one back, and does not repeat a block that is there.
func TestSpreadOfADisplacedBlock(t *testing.T) {
	runHarness(t, func(d *harness) {
		set, txs := d.severalOrderers(), d.txs(6)
		first, other := d.propose(set[0], txs[0]), d.connect(set[1])
		d.spread(first)
		for _, tx := range txs[1:] {
			b := d.propose(set[1], tx)
			endRound := d.await(b.ID())
			d.receive(other, announce(b, 0))
			endRound()
		}
		if d.driver.blocks.checked(first.ID()) != nil {
			t.Fatal("the first block was not displaced")
		}
		for _, want := range []int{1, 0} {
			if sent := find[*message.Announce](d.spread(first), ""); len(sent) != want {
				t.Errorf("the block was announced %d times, want %d", len(sent), want)
			}
		}
		if d.receive("b", set.seal(first, 0, 1, 2)); d.ledger.Tip() != first.Tip() {
			t.Errorf("the chain ends with %+v, want the first block", d.ledger.Tip())
		}
	})
}
