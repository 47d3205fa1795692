package abci

import (
	"bufio"
	"context"
	"crypto/sha256"
	"fmt"
	"net"
	"strconv"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
)

// The requests for snapshots, by the specification's numbers.
const (
	ListRequest  = 12
	OfferRequest = 13
	LoadRequest  = 14
	ApplyRequest = 15
)

// SDKInterval is the number of blocks between two snapshots of a FakeSDK.
const SDKInterval = 4

// FakeSDK treats snapshots as the Cosmos SDK does. It chooses their heights, and keeps two. It accepts an offer for a used store, and
// then aborts. It commits its height before the last chunk, whose data its hash does not cover. The genesis of InitChain is written with
// the next block, whatever was restored meanwhile. One lock covers all requests.
type FakeSDK struct {
	lock chan struct{} // a mutex would stop virtual time

	disk      sdkState
	snapshots []sdkState
	process   *sdkProcess
	calls     map[protowire.Number]int
	faults    map[protowire.Number]Fault
}

type sdkState struct {
	height    uint64
	hash      string
	extension string // all payloads, which is the answer to any query
}

// sdkProcess is what a kill loses.
type sdkProcess struct {
	sockets      []net.Conn
	hasGenesis   bool
	hasCommitted bool
	working      sdkState
	restoring    *sdkState
}

// Fault runs under the lock, before the call with a number from 1 on. It may return a frame that replaces the call and its response.
type Fault func(call int) (frame []byte)

// Exception is a Fault.
func Exception(int) []byte { return appendFrame(nil, 1, message{}.text(1, "broken")) }

// ResultFrame returns a response to OfferSnapshot or ApplySnapshotChunk.
func ResultFrame(request protowire.Number, result uint64) []byte {
	return appendFrame(nil, request+1, message{}.number(1, result))
}

func NewFakeSDK() *FakeSDK {
	return &FakeSDK{lock: make(chan struct{}, 1), process: &sdkProcess{}, calls: map[protowire.Number]int{}, faults: map[protowire.Number]Fault{}}
}

func (f *FakeSDK) enter() (leave func()) {
	f.lock <- struct{}{}
	return func() { <-f.lock }
}

// Client returns the client for one run of a peer.
func (f *FakeSDK) Client(t *testing.T, home string) *Client { return newClient(t, f.dial, home) }

// SetFault replaces the fault of a request, and counts its calls anew.
func (f *FakeSDK) SetFault(request protowire.Number, fault Fault) {
	defer f.enter()()
	f.faults[request], f.calls[request] = fault, 0
}

func (f *FakeSDK) Calls(request protowire.Number) int {
	defer f.enter()()
	return f.calls[request]
}

// Crash ends the process from within a Fault, and starts another.
func (f *FakeSDK) Crash() {
	for _, socket := range f.process.sockets {
		socket.Close()
	}
	f.process = &sdkProcess{}
}

// Restoring returns the height of the snapshot whose first chunk it has got, or 0. It is called from within a Fault.
func (f *FakeSDK) Restoring() uint64 {
	if f.process.restoring == nil {
		return 0
	}
	return f.process.restoring.height
}

// Reset starts another process with an empty directory.
func (f *FakeSDK) Reset() {
	defer f.enter()()
	f.Crash()
	f.disk, f.snapshots = sdkState{}, nil
}

func (f *FakeSDK) dial(context.Context) (net.Conn, error) {
	defer f.enter()()
	near, far := net.Pipe()
	process := f.process
	process.sockets = append(process.sockets, far)

	go func() {
		defer far.Close()
		r, w := bufio.NewReader(far), bufio.NewWriter(far)
		for kind, request, err := readFrame(r); err == nil; kind, request, err = readFrame(r) {
			w.Write(f.respond(process, kind, request))
			if kind == flush.request {
				w.Flush()
			}
		}
	}()
	return near, nil
}

func (f *FakeSDK) respond(p *sdkProcess, kind protowire.Number, request message) (frame []byte) {
	defer f.enter()()
	f.calls[kind]++
	if fault := f.faults[kind]; fault != nil {
		frame = fault(f.calls[kind])
	}
	if frame != nil || p != f.process {
		return frame
	}
	return appendFrame(nil, kind+1, f.answer(kind, request))
}

func (f *FakeSDK) answer(kind protowire.Number, request message) (m message) {
	switch kind {
	case info.request:
		return m.number(infoHeight, f.disk.height).text(infoHash, f.disk.hash)
	case initChain.request:
		f.process.hasGenesis = true
	case query.request:
		return m.text(answerData, f.disk.extension)
	case checkTx.request:
		if isRecheck := nested(request, 2).number == 1; !isRecheck && !f.process.hasCommitted {
			return m.number(resultCode, 4).text(3, "please verify account number (0)")
		}
	case processProposal.request:
		return m.number(proposalStatus, proposalAccepted)
	case finalizeBlock.request:
		return f.finalize(request)
	case commit.request:
		return f.commit()
	case ListRequest:
		for _, s := range f.snapshots {
			m = m.bytes(1, s.listed())
		}
	case LoadRequest:
		return f.load(request)
	case OfferRequest:
		return m.number(1, f.offer(request))
	case ApplyRequest:
		return m.number(1, f.apply(nested(request, 1).number, string(nested(request, 2).bytes)))
	}
	return m
}

func (f *FakeSDK) finalize(request message) (m message) {
	next := f.disk
	if f.process.hasGenesis {
		next.hash = "genesis"
	}
	for tx := range elements(request, blockTx) {
		next.hash += string(tx)
		next.extension += string(tx)
		m = m.bytes(finalizedResult, nil)
	}

	next.height = heightOf(request)
	next.hash = fmt.Sprintf("%.8x", sha256.Sum256([]byte(next.hash)))
	f.process.working = next
	return m.text(finalizedHash, next.hash)
}

func (f *FakeSDK) commit() message {
	f.disk = f.process.working
	f.process.hasGenesis, f.process.hasCommitted = false, true
	if f.disk.height%SDKInterval == 0 {
		f.snapshots = append([]sdkState{f.disk}, f.snapshots[:min(len(f.snapshots), 1)]...)
	}
	return message{}.number(3, f.disk.height)
}

const sdkFormat = 3

// The results that OfferSnapshot and ApplySnapshotChunk share.
const resultAccept, resultAbort = 1, 2

func (s sdkState) chunks() []string { return []string{fmt.Sprint(s.height), s.hash, s.extension} }

func (s sdkState) listed() message {
	return message{}.number(1, s.height).number(2, sdkFormat).number(3, 3).text(4, s.hash).text(5, "metadata")
}

// load answers for a deleted snapshot with an empty chunk.
func (f *FakeSDK) load(request message) message {
	for _, s := range f.snapshots {
		if s.height == nested(request, 1).number && nested(request, 2).number == sdkFormat {
			return message{}.text(1, s.chunks()[nested(request, 3).number])
		}
	}
	return nil
}

func (f *FakeSDK) offer(request message) (result uint64) {
	offered := sdkState{height: nested(request, 1, 1).number, hash: string(nested(request, 2).bytes)}
	isAsListed := string(nested(request, 1).bytes) == string(offered.listed())
	if !isAsListed || f.process.restoring != nil {
		return resultAbort
	}
	f.process.restoring = &sdkState{}
	return resultAccept
}

func (f *FakeSDK) apply(index uint64, chunk string) (result uint64) {
	restoring := f.process.restoring
	switch {
	case restoring == nil, index == 0 && f.disk != sdkState{}:
		return resultAbort
	case index == 0:
		restoring.height, _ = strconv.ParseUint(chunk, 10, 64)
		f.disk.extension = "the store is used"
	case index == 1:
		f.disk.height, f.disk.hash = restoring.height, chunk
	default:
		f.disk.extension, f.process.restoring = chunk, nil
	}
	return resultAccept
}
