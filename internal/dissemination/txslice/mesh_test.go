package txslice

import (
	"slices"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/deadline"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

const (
	delay  = 50 * time.Millisecond // of each link
	leader = wire.PeerID("L")
	origin = wire.PeerID("o")
)

var decoder = message.Decoder{Limits: block.Limits{MaxTxBytes: 1 << 20, MaxBodyBytes: 4 << 20, MaxBlockTxs: 10_000}}

// mesh runs cores in steps of five milliseconds. All messages pass the encoder and the decoder.
type mesh struct {
	t      *testing.T
	now    time.Time
	ids    []wire.PeerID
	peers  map[wire.PeerID]*peer
	flying []flight
	nonce  uint64
}

type peer struct {
	*Core
	pooled               []uint64 // nonces, in order
	uploaded, downloaded int

	refusesTxs bool
	lag        time.Duration                                           // of the slices that it sends
	tamper     func(to wire.PeerID, m message.Message) message.Message // replaces what it sends; nil drops it
}

type flight struct {
	at       time.Time
	from, to wire.PeerID
	msg      message.Message
}

// newMesh connects the leader, the origin, and the relays a to h.
func newMesh(t *testing.T) *mesh {
	m := &mesh{t: t, now: time.Unix(1000, 0), peers: map[wire.PeerID]*peer{}}
	for i, name := range "Loabcdefgh" {
		id := wire.PeerID(name)
		m.ids = append(m.ids, id)
		m.peers[id] = &peer{Core: New(id, uint64(i))}
	}
	for id, p := range m.peers {
		p.SetLeader(leader)
		p.SetOrderers([]wire.PeerID{leader, "a", "b", "c"})
		for _, other := range m.ids {
			if other != id {
				p.PeerUp(other, delay, false)
			}
		}
	}
	return m
}

func (m *mesh) tx(bytes int) *block.Tx {
	m.nonce++
	return block.TxFields{Nonce: m.nonce, Expiry: 1, Payload: make([]byte, bytes)}.WithSignature(block.Signature{})
}

const batchBytes = 32_000

// crossing is how long the last batch of a load still takes: on each of two hops, it may wait for as long as it travels.
const crossing = 3*delay + 10*time.Millisecond

// load lets the origin publish a batch every 50 ms.
func (m *mesh) load(batches int) {
	for range batches {
		m.peers[origin].Publish(m.now, []*block.Tx{m.tx(batchBytes / 2), m.tx(batchBytes / 2)})
		m.run(delay)
	}
}

func (m *mesh) run(d time.Duration) {
	for end := m.now.Add(d); m.now.Before(end); m.now = m.now.Add(5 * time.Millisecond) {
		m.flying = slices.DeleteFunc(m.flying, func(f flight) bool {
			hasArrived := !f.at.After(m.now)
			if hasArrived {
				m.peers[f.to].Receive(m.now, f.from, f.msg)
			}
			return hasArrived
		})

		for _, id := range m.ids {
			p := m.peers[id]
			if deadline.Due(p.Deadline(), m.now) {
				p.Tick(m.now)
			}
			m.pool(p)
			for _, x := range p.Effects() {
				for _, to := range x.To {
					m.send(id, to, x.Msg)
				}
			}
		}
	}
}

func (m *mesh) send(from, to wire.PeerID, msg message.Message) {
	p := m.peers[from]
	if p.tamper != nil {
		msg = p.tamper(to, msg)
	}
	if msg == nil {
		return
	}

	decoded, err := decoder.Decode(msg.Lane(), message.Encode(msg))
	if err != nil {
		m.t.Fatal(err)
	}
	p.uploaded += message.Size(msg)
	m.peers[to].downloaded += message.Size(msg)

	at := m.now.Add(delay)
	if _, isSlice := msg.(*message.Slice); isSlice {
		at = at.Add(p.lag)
	}
	m.flying = append(m.flying, flight{at, from, to, decoded})
}

func (m *mesh) pool(p *peer) {
	for b, ok := p.Next(); ok; b, ok = p.Next() {
		txs, err := decoder.JoinSlices(b.Slices)
		if err != nil {
			m.t.Fatal(err)
		}
		if b.Txs != nil {
			txs = b.Txs.Txs
		}

		p.Release(b)
		newBytes := 0
		for _, t := range txs {
			if !p.refusesTxs {
				p.pooled = append(p.pooled, t.Nonce)
				newBytes += t.Size()
			}
		}
		p.Accepted(m.now, b, newBytes)
	}
}

// wantAll checks that every receiver has each transaction once.
func (m *mesh) wantAll(except ...wire.PeerID) {
	m.t.Helper()
	for _, id := range m.ids {
		got := m.peers[id].pooled
		isComplete := len(got) == int(m.nonce) && len(slices.Compact(slices.Sorted(slices.Values(got)))) == len(got)
		if id != origin && !slices.Contains(except, id) && !isComplete {
			m.t.Errorf("%s has pooled %v, want 1 to %d", id, got, m.nonce)
		}
	}
}

// changeSlices returns a function for peer.tamper.
func changeSlices(change func(message.Slice) message.Message) func(wire.PeerID, message.Message) message.Message {
	return func(_ wire.PeerID, m message.Message) message.Message {
		if s, ok := m.(*message.Slice); ok {
			return change(*s)
		}
		return m
	}
}

var dropSlices = changeSlices(func(message.Slice) message.Message { return nil })
