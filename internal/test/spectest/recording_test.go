package spectest

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/coding"
	"grapevine/dissemination/message"
	"grapevine/genesis"
	"grapevine/internal/ordering/bft"
	"grapevine/internal/test/testkit"
	"grapevine/p2p"
	"grapevine/p2p/membership"
	"grapevine/p2p/wire"
)

const exchangeFile = testdataDir + "/exchange.json"

// recording is the content of exchangeFile, which docs/spec/README.md describes.
type recording struct {
	Version int      `json:"version"`
	Genesis string   `json:"genesis"`
	Tip     block.ID `json:"tip"`
	Streams []stream `json:"streams"`
}

type stream struct {
	From     wire.PeerID `json:"from"`
	To       wire.PeerID `json:"to"`
	Protocol string      `json:"protocol"`
	Bytes    string      `json:"bytes"`
	Messages []string    `json:"messages"`
}

// missing returns the types of messages that the recording should have, and lacks.
func (r *recording) missing() []string {
	want := strings.Fields(`Hello Begin Keepalive Check Digest Delta Tags Txs Inventory Want Announce Pull Tip Seal Ordering
		Shards ShardsAck BlockComplete GetRange Chunk`)
	return slices.DeleteFunc(want, func(name string) bool {
		return slices.ContainsFunc(r.Streams, func(s stream) bool { return slices.Contains(s.Messages, name) })
	})
}

// decode returns the messages of a stream, and the names of their types.
func (s *stream) decode(t *testing.T, network block.ID) (names []string, messages []any) {
	lane := wire.Control
	for ; p2p.ProtocolID(network, lane) != s.Protocol; lane++ {
		if lane == wire.NumLanes {
			t.Fatalf("no lane has the protocol %s", s.Protocol)
		}
	}
	frames := wire.NewReader(bytes.NewReader(testkit.Must(hex.DecodeString(s.Bytes))), p2p.MaxMessage(lane, genesis.MaxLimits()))
	for {
		raw, err := frames.Next()
		if errors.Is(err, io.EOF) {
			return names, messages
		}
		var m any
		if err == nil {
			m, err = decodeMessage(lane, raw)
		}
		if err != nil {
			t.Fatalf("%s, message %d: %v", s.Protocol, len(names), err)
		}
		names, messages = append(names, reflect.Indirect(reflect.ValueOf(m)).Type().Name()), append(messages, m)
	}
}

func decodeMessage(lane wire.Lane, raw []byte) (any, error) {
	if lane != wire.Control {
		return message.Decoder{Limits: genesis.MaxLimits()}.Decode(lane, raw)
	}
	m, err := wire.DecodeControl(raw)
	if inner, ok := m.(wire.Membership); ok {
		return membership.Decode(inner)
	}
	return m, err
}

// isSigned reports whether the signatures in a message are valid.
func isSigned(network block.ID, sender block.PublicKey, m any) bool {
	switch m := m.(type) {
	case *membership.Delta:
		return !slices.ContainsFunc(m.Records, func(r *membership.Record) bool {
			return !sig.Verify(r.Owner, block.DomainRecord, network, r.Content(), r.Signature)
		})
	case *membership.Tags:
		return !slices.ContainsFunc(m.Sets, func(s *membership.TagSet) bool {
			return !sig.Verify(s.Owner, block.DomainTags, network, s.Content(), s.Signature)
		})
	case *message.Txs:
		return errors.Join(sig.VerifyTxs(network, m.Txs)...) == nil
	case *message.Announce:
		return sig.VerifyHeader(&m.Header) == nil
	case *message.Ordering:
		vote := testkit.Must(bft.Decode(m.Data))
		domain, content := vote.Signed()
		return vote.Kind == bft.Wish || vote.Kind == bft.Propose || sig.Verify(sender, domain, network, content, vote.Signature)
	}
	return true
}

// rebuild returns the block of an announcement, from the pushed and prefilled transactions or from shards.
func rebuild(t *testing.T, a *message.Announce, all []any) *block.Block {
	h := &a.Header
	if !a.HasIDList {
		g := h.BodyGeometry()
		if err := g.CheckCap(h.ShardRoot, a.MerkleCap); err != nil {
			t.Fatal(err)
		}
		verifier, partial := coding.NewVerifier(g, h.ShardRoot, a.MerkleCap), coding.NewPartial(g)
		for _, m := range all {
			if s, ok := m.(*message.Shards); ok && s.ShortBlockID == a.Block.ShortID() && s.Part == message.PartBody && s.Bytes > 0 {
				if err := verifier.Verify(s.Span, s.Data, s.Proof); err != nil {
					t.Fatalf("shards %v at height %d: %v", s.Span, h.Height, err)
				}
				partial.Put(s.Span.First*g.Leaf, s.Data)
			}
		}
		return block.New(*h, testkit.Must(h.DecodePaddedBody(testkit.Must(partial.Rebuild()).Bytes())))
	}
	known := slices.Clone(a.Prefill)
	for _, m := range all {
		switch m := m.(type) {
		case *message.Txs:
			known = append(known, m.Txs...)
		case *message.FetchReply:
			known = append(known, m.Txs...)
		}
	}
	var txs []*block.Tx
	for i := range int(h.TxCount) {
		if k := slices.IndexFunc(known, func(tx *block.Tx) bool { return h.ShortKey().Short(tx.ID()) == block.ShortAt(a.IDList, i) }); k >= 0 {
			txs = append(txs, known[k])
		}
	}
	return block.New(*h, txs)
}

// blocksIn returns the blocks that messages carry, by height. No recorded block needs more than one chunk.
func blocksIn(t *testing.T, all []any) map[uint64]chain.Sealed {
	blocks, seals := map[uint64]chain.Sealed{}, map[block.ID]*block.Seal{}
	for _, m := range all {
		switch m := m.(type) {
		case *message.Chunk:
			if m.Size > 0 {
				blocks[m.Height] = chain.Sealed{Block: testkit.Must(block.Decode(m.Data))}
			}
		case *message.Seal:
			seals[m.Block] = m.Seal
		}
	}
	for _, m := range all {
		if a, ok := m.(*message.Announce); ok && blocks[a.Block.Height].Block == nil {
			blocks[a.Block.Height] = chain.Sealed{Block: rebuild(t, a, all), Seal: seals[a.Block.ID]}
		}
	}
	return blocks
}

// The code decodes the recorded exchange, accepts its signatures, and rebuilds the whole chain from it.
func TestRecording(t *testing.T) {
	var r recording
	if err := json.Unmarshal(testkit.Must(os.ReadFile(exchangeFile)), &r); err != nil {
		t.Fatal(err)
	}
	if missing := r.missing(); len(missing) > 0 {
		t.Errorf("the recording has no %v", missing)
	}
	g := testkit.Must(genesis.Parse([]byte(r.Genesis)))
	var all []any
	for _, s := range r.Streams {
		names, messages := s.decode(t, g.ID())
		if !slices.Equal(names, s.Messages) {
			t.Errorf("%s has %v, want %v", s.Protocol, names, s.Messages)
		}
		for i, m := range messages {
			if !isSigned(g.ID(), testkit.Must(p2p.KeyFromPeerID(s.From)), m) {
				t.Errorf("%s: message %d, a %s, has an invalid signature", s.Protocol, i, names[i])
			}
		}
		all = append(all, messages...)
	}
	e, blocks := &example{state: chain.AtGenesis(g)}, blocksIn(t, all)
	for height := uint64(1); blocks[height].Block != nil; height++ {
		e.state = testkit.Must(e.after(blocks[height]))
	}
	if e.state.Tip.ID != r.Tip {
		t.Errorf("the recorded chain ends with block %s at height %d, want %s", e.state.Tip.ID, e.state.Tip.Height, r.Tip)
	}
}
