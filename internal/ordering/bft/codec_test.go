package bft

import (
	"bytes"
	"reflect"
	"testing"
	"time"

	"grapevine/block"
)

func sampleMessages() []*Message {
	parent, id := block.ID{1}, block.ID{2}
	x := &Certificate{Round: 1, Block: id, Signers: 0b1011, Signatures: []block.Signature{{1}, {2}, {3}}}
	return []*Message{
		{Vote: Vote{Kind: Wish, Height: 7, Round: 3}, Repeated: true},
		{Vote: Vote{Kind: RoundChange, Height: 7, Parent: parent, Round: 3, Prepared: 2}, Signature: block.Signature{4}, Certificate: x},
		{Vote: Vote{Kind: Propose, Height: 7, Parent: parent, Round: 3, Block: id}, Certificate: x, Changes: []Change{{0, 2, block.Signature{5}}, {3, 0, block.Signature{6}}}},
		{Vote: Vote{Kind: Prepare, Height: 7, Parent: parent, Round: 3, Block: id}, Signature: block.Signature{7}},
		{Vote: Vote{Kind: Commit, Height: 7, Parent: parent, Round: 3, Block: id}, Signature: block.Signature{8}},
		{Vote: Vote{Kind: Sign, Height: 7, Parent: parent, Block: id}, Signature: block.Signature{9}, Certificate: x},
	}
}

func TestMessagesAndStatesSurviveEncoding(t *testing.T) {
	for _, m := range sampleMessages() {
		if got, err := Decode(m.Bytes()); err != nil || !reflect.DeepEqual(got, m) {
			t.Errorf("%v: got %+v, %v", m.Kind, got, err)
		}
		s := State{Set: block.ID{3}, Rules: 4, Frozen: m.Repeated, Height: m.Height, Parent: m.Parent, Round: m.Round, Voted: m.Block, Prepared: m.Certificate}
		if got, rest, err := DecodeStatePrefix(append(s.AppendTo(nil), 9)); err != nil || !reflect.DeepEqual(got, s) || len(rest) != 1 {
			t.Errorf("%+v: got %+v, %v", s, got, err)
		}
	}
}

// One orderer's RoundChange must not count twice in a proposal.
func TestDecodeRefusesRepeatedSigners(t *testing.T) {
	m := sampleMessages()[Propose]
	m.Changes[1].Signer = m.Changes[0].Signer
	if _, err := Decode(m.Bytes()); err == nil {
		t.Error("the message is accepted")
	}
}

// Decode accepts only canonical encodings, and no message that it accepts crashes a core, even if all signatures count as valid.
func FuzzMessage(f *testing.F) {
	for _, m := range sampleMessages() {
		f.Add(m.Bytes())
	}
	f.Fuzz(func(t *testing.T, raw []byte) {
		m, err := Decode(raw)
		if err != nil {
			return
		}
		if !bytes.Equal(m.Bytes(), raw) {
			t.Fatalf("%x is encoded as %x", raw, m.Bytes())
		}
		set, parent := Set{Orderers: []block.PublicKey{{1}, {2}, {3}, {4}}, Start: block.ID{1}}, Parent{Tip: block.Tip{Height: 6, ID: block.ID{1}}}
		cfg := Config{
			Self: set.Orderers[3], Timeout: time.Second,
			Sign:   func(*Vote) (s block.Signature) { return s },
			Verify: func(block.PublicKey, *Vote, block.Signature) bool { return true },
		}
		now := time.UnixMilli(epoch)
		c := New(now, cfg, set, parent, &State{Height: 7, Parent: parent.ID, Round: m.Round})
		for _, from := range set.Orderers {
			c.Receive(from, m)
			c.Step(now)
		}
		c.Status()
	})
}
