package main

import (
	"bufio"
	"crypto/sha256"
	"encoding/binary"
	"io"
	"maps"
	"net"
	"slices"
	"sync"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
)

// standIn is an ABCI application with sequence numbers, like a Cosmos SDK chain. A payload is a letter for the account, and a digit for the
// account's next number. Its hash covers the requests of InitChain and FinalizeBlock.
type standIn struct {
	// needsState makes it as strict as the SDK: InitChain needs a state and no validators, and CheckTx a committed block.
	needsState bool

	mu                  sync.Mutex
	committed, executed standInState
}

type standInState struct {
	height uint64
	hash   [32]byte
	next   map[byte]byte
}

// after returns the state after payloads, and whether they are in sequence.
func (s standInState) after(payloads [][]byte) (standInState, bool) {
	next := map[byte]byte{}
	maps.Copy(next, s.next)
	for _, p := range payloads {
		if len(p) != 2 || p[1]-'0' != next[p[0]] {
			return s, false
		}
		next[p[0]]++
	}
	s.next = next
	return s, true
}

// listen serves the application at an address until the end of the test, or until the listener is closed.
func (a *standIn) listen(t *testing.T, address string) net.Listener {
	l, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for socket, err := l.Accept(); err == nil; socket, err = l.Accept() {
			go a.serve(socket)
		}
	}()
	return l
}

func (a *standIn) serve(socket net.Conn) {
	defer socket.Close()
	for r := bufio.NewReader(socket); ; {
		size, err := binary.ReadUvarint(r)
		frame := make([]byte, size)
		if _, readErr := io.ReadFull(r, frame); err != nil || readErr != nil {
			return
		}
		for kind, requests := range bytesFields(frame) {
			answer, ok := a.answer(kind, requests[0])
			if !ok {
				return
			}
			socket.Write(protowire.AppendBytes(nil, withBytes(nil, kind+1, answer)))
		}
	}
}

func (a *standIn) answer(kind protowire.Number, request []byte) (m []byte, ok bool) {
	const info, initChain, checkTx, commit, processProposal, finalizeBlock = 3, 5, 8, 11, 17, 20
	a.mu.Lock()
	defer a.mu.Unlock()
	fields := bytesFields(request)
	switch kind {
	case info:
		return withBytes(withNumber(nil, 4, a.committed.height), 5, a.committed.hash[:]), true
	case initChain:
		a.committed.hash = sha256.Sum256(request)
		return nil, !a.needsState || len(fields[5]) > 0 && len(fields[4]) == 0
	case checkTx:
		if a.needsState && a.committed.height == 0 {
			return withNumber(nil, 1, 9), true
		}
	case processProposal:
		if _, ok := a.committed.after(fields[1]); !ok {
			return withNumber(nil, 1, 2), true
		}
		return withNumber(nil, 1, 1), true
	case finalizeBlock:
		a.executed, ok = a.committed.after(fields[1])
		a.executed.height, a.executed.hash = a.committed.height+1, sha256.Sum256(slices.Concat(a.committed.hash[:], request))
		for range fields[1] {
			m = withBytes(m, 2, nil)
		}
		return withBytes(m, 5, a.executed.hash[:]), ok
	case commit:
		a.committed = a.executed
	}
	return nil, true
}

func bytesFields(m []byte) map[protowire.Number][][]byte {
	fields := map[protowire.Number][][]byte{}
	for len(m) > 0 {
		id, kind, size := protowire.ConsumeField(m)
		if kind == protowire.BytesType {
			value, _ := protowire.ConsumeBytes(m[protowire.SizeTag(id):])
			fields[id] = append(fields[id], value)
		}
		m = m[size:]
	}
	return fields
}

func withBytes(m []byte, id protowire.Number, v []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(m, id, protowire.BytesType), v)
}

func withNumber(m []byte, id protowire.Number, v uint64) []byte {
	return protowire.AppendVarint(protowire.AppendTag(m, id, protowire.VarintType), v)
}
