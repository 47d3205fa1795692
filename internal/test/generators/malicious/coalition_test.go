package malicious

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/coding"
	"grapevine/dissemination/message"
	"grapevine/internal/hooks/intercept"
	"grapevine/internal/test/generators/explore"
	"grapevine/p2p/wire"
)

// What all members of a coalition do at once, to Peer or to all. They also all send the member's variants. Afterwards the case waits
// for Millis.
const (
	earnTrust     = "earn trust"     // each submits a valid transaction
	claimChain    = "claim a chain"  // from now on: up to Height, of which they keep Count blocks; 0: all
	claimRelaying = "claim relaying" // a state that Seed selects
	fallSilent    = "fall silent"    // from now on they withhold the messages whose types begin with Type
	reconnect     = "reconnect"      // they restart
)

func TestLargeCoalition(t *testing.T) {
	t.Parallel()
	explore.Generator[setup, step]{Seeds: []uint64{2}, Make: makeCoalitionCase, Run: runCoalitionCase}.Explore(t)
}

// makeCoalitionCase returns a full mesh, in which the coalition may be most of the peers, but has at most one of four orderers.
func makeCoalitionCase(seed uint64) (setup, []step) {
	rng := newRand(seed, 0)
	s := setup{Role: plainMember, Orderers: oneOf(rng, 1, 4), History: 10, Strict: rng.IntN(2) == 0}
	if explore.UsesBFT(seed) {
		s.BFT, s.Orderers, s.Role = true, 4, oneOf(rng, plainMember, plainMember, orderer)
	}
	honest := s.Orderers + 1
	s.Accomplices = oneOf(rng, 1, honest-1, honest)
	s.Keep = make([]uint64, 1+honest+s.Accomplices)

	m := &maker{Rand: rng, setup: s}
	if rng.IntN(4) > 0 {
		m.steps = []step{{Do: earnTrust, Millis: 2000}}
	}
	for range 3 {
		for range 2 + rng.IntN(3) {
			m.addPloy(oneOf(rng, 0, 0, 1+rng.IntN(honest)))
		}
		m.steps = append(m.steps, step{Do: expectProgress, Peer: 1 + rng.IntN(honest)})
	}
	return s, m.steps
}

func (m *maker) addPloy(target int) {
	s := step{
		Do:   oneOf(m.Rand, earnTrust, claimChain, claimChain, claimChain, claimRelaying, fallSilent, reconnect, send),
		Peer: target, Millis: oneOf(m.Rand, 100, 2000, 6000), Seed: m.Uint64() >> 24,
	}
	switch s.Do {
	case claimChain:
		s.Height, s.Count = oneOf[uint64](m.Rand, 1, 100, 1_000_000, 1_000_000), oneOf(m.Rand, 0, 1, smallKeep)
	case fallSilent:
		s.Type = oneOf(m.Rand, "Blocks.", "Bodies.", "Catchup.", "Pool.", txsType)
	case send:
		s.Type, s.Count = m.pickType(""), 4
	}
	m.steps = append(m.steps, s)
}

func runCoalitionCase(t *testing.T, c explore.Case[setup, step]) {
	coding.Prepare() // see codingTables
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, c.Setup)
		w.awaitGrowth("the network does not work before the coalition misbehaves")
		for _, s := range c.Steps {
			w.coalition.run(s)
			w.readChains()
			w.checkBounds()
		}
		w.awaitGrowth("while the coalition runs, the network does not work")
		w.close()
	})
}

// isMalicious reports whether a peer is the member, or one of its accomplices.
func (s setup) isMalicious(peer int) bool {
	isAccomplice := peer >= len(s.Keep)-s.Accomplices && peer < len(s.Keep)
	return peer == 0 || isAccomplice
}

type sendFunc = func(wire.PeerID, wire.Lane, []byte) bool

// coalition is the member and its accomplices, which tell the same lies.
type coalition struct {
	w     *world
	sends sync.Map // the sendFunc of each one, by its number

	mu      sync.Mutex
	lasting []step // guarded by mu; the claims and silences so far
}

// hooks returns the hooks of one of the coalition's nodes.
func (c *coalition) hooks(p *peer) intercept.Hooks {
	member := c.w.member.hooks()
	hooks := intercept.Hooks{Outgoing: c.outgoing, Penalty: member.Penalty}
	hooks.Attach = func(send sendFunc, publish func([]byte) error) {
		c.sends.Store(p.number, send)
		member.Attach(c.sendFromAll, publish)
	}
	if p.number == 0 {
		hooks.Incoming = member.Incoming
	}
	return hooks
}

func (c *coalition) sendFromAll(to wire.PeerID, lane wire.Lane, msg []byte) bool {
	for _, send := range c.sends.Range {
		send.(sendFunc)(to, lane, msg)
	}
	return true
}

// tell sends a message from all of the coalition to a peer, or to all if the number is zero.
func (c *coalition) tell(to int, m message.Message) {
	c.w.member.locked(func() { c.w.member.deliver(to, frameOf(m)) })
}

func (c *coalition) run(s step) {
	w := c.w
	members := slices.DeleteFunc(slices.Clone(w.peers), func(p *peer) bool { return !w.setup.isMalicious(p.number) })
	switch s.Do {
	case earnTrust:
		for _, p := range members {
			w.submit(p, step{Do: submit, Count: 1})
		}
	case claimChain:
		c.keepUp(s)
		c.tell(s.Peer, &message.Tip{Height: s.Height})
	case claimRelaying:
		states := []*message.Relaying{{Paused: true, Behind: true}, {Declined: true}, {Unreached: len(w.peers)}, {Busy: true, Hubs: 1000}}
		c.tell(s.Peer, oneOf(newRand(s.Seed, 0), states...))
	case fallSilent:
		c.keepUp(s)
	case reconnect:
		for _, p := range members {
			w.stop(p)
			w.start(p)
		}
	default:
		w.run(s)
		return
	}
	w.logf("%+v", s)
	time.Sleep(s.duration())
}

func (c *coalition) keepUp(s step) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lasting = append(c.lasting, s)
}

// outgoing applies the lasting steps to a message for an honest peer.
func (c *coalition) outgoing(to wire.PeerID, lane wire.Lane, msg []byte) [][]byte {
	c.mu.Lock()
	defer c.mu.Unlock()

	f, receiver := frame{lane, msg}, slices.Index(c.w.ids, to)
	for _, s := range c.lasting {
		isTarget := s.Peer == receiver || s.Peer == 0 && !c.w.setup.isMalicious(receiver)
		switch {
		case !isTarget:
		case s.Do == claimChain:
			f = c.withClaimedChain(f, s)
		case strings.HasPrefix(f.decode().name(), s.Type):
			return nil
		}
	}
	return [][]byte{f.data}
}

// withClaimedChain replaces what a message says about the sender's chain.
func (c *coalition) withClaimedChain(f frame, claim step) frame {
	tip, base := claim.Height, uint64(1)
	if kept := uint64(claim.Count); kept > 0 && kept < tip {
		base = tip - kept + 1
	}

	if f.lane == wire.Control {
		decoded, _ := wire.DecodeControl(f.data)
		if hello, ok := decoded.(wire.Hello); ok {
			hello.Tip, hello.Base = tip, base
			f.data = wire.EncodeControl(hello)
		}
		return f
	}

	decoded, _ := message.Decoder{Limits: c.w.limits}.Decode(f.lane, f.data)
	if _, ok := decoded.(*message.Tip); ok {
		return frameOf(&message.Tip{Height: tip})
	}
	if chunk, ok := decoded.(*message.Chunk); ok && chunk.Last {
		chunk.Tip, chunk.Base = tip, base
		return frameOf(chunk)
	}
	return f
}
