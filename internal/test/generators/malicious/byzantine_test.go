package malicious

import (
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/node"
)

// A variant of one message rarely fits the height and round that the orderers are in. So the member also constructs votes and blocks
// from all that it has seen at that height.

// height is what the member has seen at the latest height of BFT.
type height struct {
	number     uint64
	parent     block.ID
	round      uint32 // the highest one
	blocks     []block.ID
	signatures map[bftVote]map[int]block.Signature // by the signer's index in the set
	led        map[uint32]bool                     // the rounds in which it has replaced its node's proposal
}

func orderingFrame(m *bftMessage) frame { return frameOf(&message.Ordering{Data: m.encode()}) }

func frameOf(m message.Message) frame { return frame{m.Lane(), message.Encode(m)} }

// observe notes a genuine message of a peer, and returns it if it is one of BFT.
func (m *member) observe(from int, f frame, name string) *bftMessage {
	if name != orderingType {
		return nil
	}
	d := f.decode()
	data := d.envelope.Get(d.chosen).Bytes()
	if !isBFT(data) {
		return nil
	}
	msg, h := decodeBFTMessage(data), &m.height
	v := msg.Vote
	m.counts["recorded "+bftKinds[v.Kind]]++
	if v.Height > h.number && v.Kind != wish {
		*h = height{number: v.Height, parent: v.Parent, signatures: map[bftVote]map[int]block.Signature{}, led: map[uint32]bool{}}
	}
	if v.Height != h.number {
		return msg
	}
	h.round = max(h.round, v.Round)
	if v.Kind >= propose && !slices.Contains(h.blocks, v.Block) {
		h.blocks = append(h.blocks, v.Block)
	}
	if v.isSigned() {
		h.note(v, m.w.indexOf(from), msg.Signature)
	}
	for _, c := range msg.Changes {
		h.note(bftVote{Kind: roundChange, Height: v.Height, Parent: v.Parent, Round: v.Round, Prepared: c.Prepared}, int(c.Signer), c.Signature)
	}
	return msg
}

func (h *height) note(v bftVote, signer int, s block.Signature) {
	if h.signatures[v] == nil {
		h.signatures[v] = map[int]block.Signature{}
	}
	h.signatures[v][signer] = s
}

// signed returns a message with the member's signature.
func (m *member) signed(v bftVote) *bftMessage {
	return &bftMessage{Vote: v, Signature: m.mutator.signVote(v)}
}

// signaturesOf returns the signatures of a vote that the member has seen, and its own.
func (m *member) signaturesOf(v bftVote) map[int]block.Signature {
	all := map[int]block.Signature{m.w.indexOf(0): m.mutator.signVote(v)}
	maps.Copy(all, m.height.signatures[v])
	return all
}

// certificate returns the best one that the member has for a vote. It may lack a quorum.
func (m *member) certificate(v bftVote) bftCertificate {
	x, all := bftCertificate{Round: v.Round, Block: v.Block}, m.signaturesOf(v)
	for _, signer := range slices.Sorted(maps.Keys(all)) {
		x.Signers, x.Signatures = x.Signers|1<<signer, append(x.Signatures, all[signer])
	}
	return x
}

// changes returns the round changes that the member has for a round. Its own denies that it has a certificate.
func (m *member) changes(round uint32) (changes []bftChange) {
	bySigner := map[int]bftChange{}
	for prepared := range min(round, 8) + 1 {
		v := bftVote{Kind: roundChange, Height: m.height.number, Parent: m.height.parent, Round: round, Prepared: prepared}
		for signer, s := range m.signaturesOf(v) {
			if _, has := bySigner[signer]; !has {
				bySigner[signer] = bftChange{uint8(signer), prepared, s}
			}
		}
	}
	for _, signer := range slices.Sorted(maps.Keys(bySigner)) {
		changes = append(changes, bySigner[signer])
	}
	return changes
}

// construct returns a well-signed message for the latest height.
func (m *member) construct(rng *rand.Rand) *bftMessage {
	h := &m.height
	v := bftVote{
		Kind: uint8(rng.IntN(len(bftKinds))), Height: h.number + oneOf[uint64](rng, 0, 0, 0, 0, 1), Parent: h.parent,
		Round: oneOf(rng, h.round, h.round, h.round, h.round+1, h.round+1, rng.Uint32N(h.round+4), 1<<30),
		Block: oneOf(rng, slices.Concat(h.blocks, h.blocks, []block.ID{{1, byte(rng.Uint32())}})...),
	}
	earlier := bftVote{Kind: prepare, Height: v.Height, Parent: v.Parent, Round: rng.Uint32N(max(1, min(v.Round, h.round+1))), Block: v.Block}
	var x bftCertificate
	switch {
	case rng.IntN(2) == 0:
	case v.Kind == sign:
		earlier.Kind = oneOf(rng, commit, commit, prepare)
		x = m.certificate(earlier)
	case v.Round > 0:
		x, v.Prepared = m.certificate(earlier), earlier.Round+1
	}
	msg := m.signed(v)
	msg.Certificate, msg.Repeated = x, rng.IntN(4) == 0
	if v.Round > 0 {
		msg.Changes = m.changes(v.Round)
	}
	return msg
}

// sendBFT sends a message of BFT to a peer, if it is well-formed.
func (m *member) sendBFT(delay time.Duration, to int, msg *bftMessage) {
	if f, v := orderingFrame(msg), msg.Vote; f.wellFormed(m.w) {
		m.counts["sent "+bftKinds[v.Kind]]++
		m.w.logf("%s to %s after %v: height %d, round %d, block %s, signers %b, %d changes",
			bftKinds[v.Kind], targetName(to), delay, v.Height, v.Round, v.Block.Short(), msg.Certificate.Signers, len(msg.Changes))
		m.deliverAfter(delay, to, f)
	}
}

// applyVotes applies the habits "vote" after a message of BFT has arrived.
func (m *member) applyVotes() {
	for _, h := range m.habits {
		if h.Do == vote && h.applies(orderingType) {
			rng := newRand(h.Seed, uint64(h.used))
			m.sendBFT(oneOf(rng, 0, 0, 0, h.lag()), rng.IntN(m.w.setup.Orderers+1), m.construct(rng))
		}
	}
}

// The blocks that the member proposes as the leader. Honest orderers must decide none but the first two kinds.
const (
	validBlock    = "valid"
	markerBlock   = "with its marker"
	withheldBlock = "withheld"
	futureBlock   = "from the future"
	distantBlock  = "of a distant height"
	expiredBlock  = "with an expired transaction"
	unsignedBlock = "with a forged transaction"
	foreignBlock  = "with a client's marker"
	strangerBlock = "with a payload of a key that is no writer"
	replayBlock   = "with a committed transaction"
	orphanBlock   = "with another parent"
)

var blockKinds = []string{
	validBlock, markerBlock, withheldBlock, futureBlock, distantBlock, expiredBlock, unsignedBlock, foreignBlock, replayBlock, orphanBlock,
}

// applyLead applies the habits "lead" to a message of the member's node, and reports whether they replace it.
func (m *member) applyLead(msg *bftMessage) bool {
	switch v := msg.Vote; {
	case v.Height != m.height.number:
		return false
	case v.Kind != propose: // its node's Prepare would arrive first, and count
		return v.Kind == prepare && m.height.led[v.Round] && v.Height%4 > 0
	}
	for _, h := range m.habits {
		if h.Do == lead && !m.height.led[msg.Vote.Round] && h.applies(orderingType) {
			m.height.led[msg.Vote.Round] = true
			rng, n := newRand(h.Seed, uint64(h.used)), m.node
			time.AfterFunc(0, func() { m.lead(rng, n, msg) })
		}
	}
	return m.height.led[msg.Vote.Round]
}

// lead proposes up to three blocks in place of a genuine proposal. It tells each orderer that it votes for the one that it has proposed
// to it. Its blocks leave out the transactions of all clients.
func (m *member) lead(rng *rand.Rand, n *node.Node, genuine *bftMessage) {
	last, err := n.Block(genuine.Vote.Height - 1)
	if err != nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	ids, kinds := oneOf(rng, nil, nil, nil, []block.ID{genuine.Vote.Block}), oneOf(rng, blockKinds[:2], blockKinds)
	for range oneOf(rng, 1, 1, 2, 3) {
		kind := oneOf(rng, kinds...)
		if m.w.setup.Writers && kind != validBlock && rng.IntN(4) == 0 {
			kind = strangerBlock
		}
		b := m.forge(rng, n, kind, last)
		m.w.logf("lead with block %s at height %d: %s", b.ID().Short(), b.Height, kind)
		ids, m.forged[b.ID()], m.height.blocks = append(ids, b.ID()), kind, append(m.height.blocks, b.ID())
		f := frameOf(&message.Announce{Header: b.SignedHeader, IDList: b.List(), Complete: true, PrefillIndexes: []uint32{0}, Prefill: b.Txs})
		if kind != withheldBlock {
			m.deliver(oneOf(rng, 0, 0, 0, 1+rng.IntN(len(m.w.setup.Keep)-1)), f)
		}
	}
	for to := 1; to < m.w.setup.Orderers; to++ {
		v := genuine.Vote
		v.Block = oneOf(rng, ids[0], oneOf(rng, ids...))
		m.sendBFT(0, to, &bftMessage{Vote: v, Changes: genuine.Changes})
		for _, v.Kind = range []uint8{prepare, commit, sign}[:oneOf(rng, 0, 1, 2, 3, 3, 3, 3, 3)] {
			m.sendBFT(0, to, m.signed(v))
		}
	}
}

// forge returns a block of a kind with one transaction.
func (m *member) forge(rng *rand.Rand, n *node.Node, kind string, last *block.Block) *block.Block {
	key, network := m.mutator.key, m.mutator.network
	fields := block.TxFields{Nonce: rng.Uint64(), Expiry: last.Height + maxLifetime/2}
	tx := key.SignTx(network, fields)
	switch kind {
	case markerBlock:
		tx = m.marker(rng, last.Height+1)
	case expiredBlock:
		fields.Expiry = last.Height
		tx = key.SignTx(network, fields)
	case unsignedBlock:
		fields = tx.TxFields
		fields.Nonce++
		tx = fields.WithSignature(tx.Signature)
	case foreignBlock:
		fields.Kind = block.KindMarker
		tx = client.SignTx(network, fields)
	case strangerBlock:
		tx = stranger.SignTx(network, fields)
	case replayBlock:
		tx = last.Txs[0]
	}
	txs := []*block.Tx{tx}
	h := n.Draft(time.Now(), key.Public(), txs)
	switch kind {
	case futureBlock:
		h.TimeNano += int64(oneOf(rng, time.Hour, 100*365*24*time.Hour))
	case distantBlock:
		h.Height += oneOf[uint64](rng, 1000, 1<<40)
	case orphanBlock:
		h.Parent = last.Parent
	}
	return block.New(key.SignHeader(h), txs)
}

func (m *member) marker(rng *rand.Rand, expiry uint64) *block.Tx {
	return m.mutator.key.SignTx(m.mutator.network, block.TxFields{Kind: block.KindMarker, Nonce: rng.Uint64(), Expiry: expiry})
}

// sendMarkers runs the step "mark".
func (m *member) sendMarkers(s step) {
	rng, tip := newRand(s.Seed, 0), m.w.peers[0].node.Tip()
	m.w.logf("%d markers to %s", s.Count, targetName(s.Peer))
	for range s.Count {
		m.mu.Lock()
		expiry := tip.Height + oneOf(rng, 0, 1, maxLifetime/2, maxLifetime/2, maxLifetime, maxLifetime+rng.Uint64N(10))
		f := frameOf(&message.Txs{Txs: []*block.Tx{m.marker(rng, expiry)}, Pushed: true})
		if m.counts["sent markers"]++; rng.IntN(3) == 0 {
			_ = m.publish(f.data) // fails if its own node refuses the marker
		} else {
			m.deliver(s.Peer, f)
		}
		m.mu.Unlock()
		time.Sleep(s.duration() / time.Duration(s.Count))
	}
}

// renewHabits makes the member's latest habits begin again.
func (m *member) renewHabits() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, h := range m.habits {
		if h.isOver() {
			h.Seed, h.used, h.until = h.Seed+uint64(h.used), 0, time.Now().Add(h.duration())
		}
	}
}

// forgedKind returns the kind of a block that the member has forged, or "".
func (m *member) forgedKind(id block.ID) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.forged[id]
}
