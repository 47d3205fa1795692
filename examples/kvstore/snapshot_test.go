package main

import (
	"bytes"
	"errors"
	"maps"
	"reflect"
	"strings"
	"testing"

	"grapevine/app"
	"grapevine/block"
)

func commitPayloads(t *testing.T, s *store, payloads ...string) {
	t.Helper()
	b := app.Block{Height: s.state.Height + 1, ID: block.ID{0, byte(s.state.Height), 7}}
	for _, payload := range payloads {
		b.Txs = append(b.Txs, block.TxFields{Payload: []byte(payload)}.WithSignature(block.Signature{}))
	}
	_, err := s.Execute(t.Context(), b)
	if err := errors.Join(err, s.Commit(t.Context())); err != nil {
		t.Fatal(err)
	}
}

func TestRestoreGivesTheCapturedState(t *testing.T) {
	s := newStore()
	commitPayloads(t, s, "set b 1", "set \xff\x00 \xfe", "set a "+strings.Repeat("long", 1<<16))
	state, values := s.state, maps.Clone(s.values)
	captured, _ := s.Snapshot(t.Context())
	commitPayloads(t, s, "set b 2", "set c 3")

	var stream bytes.Buffer
	if err := captured.Write(t.Context(), &stream); err != nil {
		t.Fatal(err)
	}
	if s.Restore(t.Context(), bytes.NewReader(stream.Bytes()[:stream.Len()-1])) == nil {
		t.Error("a part of the snapshot is restored")
	}
	if err := s.Restore(t.Context(), &stream); err != nil {
		t.Fatal(err)
	}
	if !reflect.DeepEqual(s.state, state) || !maps.Equal(s.values, values) {
		t.Errorf("the state is %+v with %d keys, want %+v with the captured values", s.state, len(s.values), state)
	}
}
