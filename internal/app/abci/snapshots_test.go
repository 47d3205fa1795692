package abci

import (
	"context"
	"errors"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"grapevine/app"
	"grapevine/internal/app/certificate"
	"grapevine/internal/app/transfer"
)

// source is an application with a snapshot of its last block.
type source struct {
	*FakeSDK
	t      *testing.T
	client *Client
	listed transfer.Listed
	hash   []byte
	loaded []int
}

func newSource(t *testing.T) *source {
	s := &source{FakeSDK: NewFakeSDK(), t: t}
	s.client, _ = connect(t, s.dial, t.TempDir())
	s.hash = commitBlocks(t, s.client, 1, SDKInterval)
	list, err := s.client.ListSnapshots(t.Context())
	noError(t, err)
	s.listed = list[0]
	return s
}

func (s *source) applyTo(c *Client) error {
	return c.Apply(s.t.Context(), s.listed, s.hash, func(index int) ([]byte, error) {
		s.loaded = append(s.loaded, index)
		return s.client.LoadChunk(s.t.Context(), s.listed, index)
	})
}

func commitBlocks(t *testing.T, c *Client, from, to uint64) (hash []byte) {
	for height := from; height <= to; height++ {
		hash = executeAndCommit(t, c, blockOf(height, "a")).Hash
	}
	return hash
}

func connectDeferred(t *testing.T, f *FakeSDK, home string) *Client {
	c := f.Client(t, home)
	c.DeferInitChain()
	stateOf(t, c)
	return c
}

func TestRestoredApplicationContinues(t *testing.T) {
	s, f, home := newSource(t), NewFakeSDK(), t.TempDir()
	if want := "\x00\x00\x00\x03\x00\x00\x00\x10" + string(s.hash) + "metadata"; string(s.listed.Descriptor) != want {
		t.Errorf("the descriptor is %q, want %q", s.listed.Descriptor, want)
	}

	// The notes describe a later state, with an uncommitted block.
	c := connectDeferred(t, f, home)
	noError(t, c.InitChain(t.Context(), network))
	commitBlocks(t, c, 1, 9)
	execute(t, c, blockOf(10))
	c.Close()
	f.Reset()
	noError(t, Restarted(string(c.notes)))

	c = connectDeferred(t, f, home)
	checkState := c.CheckState()
	noError(t, s.applyTo(c))
	if state := stateOf(t, c); state.Height != SDKInterval || state.Durable != 0 || c.CheckState() == checkState {
		t.Errorf("the state is %+v, and that of Check %d after %d", state, c.CheckState(), checkState)
	}
	if results, err := c.Check(t.Context(), blockOf(1, "signed").Txs); err != nil || results[0].Code != 0 {
		t.Errorf("before the next block a check gives %+v, %v", results, err)
	}
	if got, want := commitBlocks(t, c, 5, 5), commitBlocks(t, s.client, 5, 5); !slices.Equal(got, want) {
		t.Errorf("the next hash is %s, want %s", got, want)
	}
}

func TestInitializedProcessGetsNoSnapshot(t *testing.T) {
	s, f, home := newSource(t), NewFakeSDK(), t.TempDir()
	c := connectDeferred(t, f, home)
	for range 2 {
		noError(t, c.InitChain(t.Context(), network))
	}

	for range 2 { // the second time after a restart of the peer
		err := s.applyTo(c)
		wantError(t, err, "restart the application")
		if !errors.Is(err, transfer.ErrRejected) || f.Calls(OfferRequest) != 0 || f.Calls(initChain.request) != 1 {
			t.Errorf("%v, after %d offers and %d calls of InitChain", err, f.Calls(OfferRequest), f.Calls(initChain.request))
		}
		c.Close()
		c = connectDeferred(t, f, home)
	}

	f.Reset()
	<-c.session.Load().ctx.Done()
	stateOf(t, c)
	noError(t, s.applyTo(c))
}

func TestApplyFollowsTheAnswers(t *testing.T) {
	const retry, rejectFormat = 3, 4
	during := func(first, last int, frame []byte) Fault {
		return func(call int) []byte {
			time.Sleep(time.Hour) // there is no time limit
			if call < first || call > last {
				return nil
			}
			return frame
		}
	}
	refetch := appendFrame(nil, ApplyRequest+1, message{}.number(1, retry).bytes(2, []byte{1, 99}))

	for name, c := range map[string]struct {
		request protowire.Number
		fault   Fault
		loaded  []int
		failure string
	}{
		"rejected":      {OfferRequest, during(1, 1, ResultFrame(OfferRequest, rejectFormat)), nil, "REJECT_FORMAT"},
		"unimplemented": {OfferRequest, during(1, 1, ResultFrame(OfferRequest, 0)), nil, "UNKNOWN"},
		"exception":     {OfferRequest, Exception, nil, "broken"},
		"two retries":   {ApplyRequest, during(2, 3, ResultFrame(ApplyRequest, retry)), []int{0, 1, 1, 1, 2}, ""},
		"three retries": {ApplyRequest, during(2, 4, ResultFrame(ApplyRequest, retry)), []int{0, 1, 1, 1}, "after 3 attempts"},
		"refetch":       {ApplyRequest, during(3, 3, refetch), []int{0, 1, 2, 1, 2}, ""},
		"aborted":       {ApplyRequest, during(1, 1, ResultFrame(ApplyRequest, resultAbort)), []int{0}, "ABORT"},
	} {
		synctest.Test(t, func(t *testing.T) {
			s, f := newSource(t), NewFakeSDK()
			f.SetFault(c.request, c.fault)
			err := s.applyTo(connectDeferred(t, f, t.TempDir()))
			if c.failure == "" {
				noError(t, err)
			} else {
				wantError(t, err, c.failure)
			}
			if !slices.Equal(s.loaded, c.loaded) || errors.Is(err, transfer.ErrRejected) != (c.loaded == nil) {
				t.Errorf("%s: it gets the chunks %v, want %v: %v", name, s.loaded, c.loaded, err)
			}
		})
	}
}

func TestFailedSnapshotCallsDisturbNoOther(t *testing.T) {
	s := newSource(t)
	height := s.listed.Height
	wantFailure := func(text string, fault Fault) {
		t.Helper()
		s.SetFault(LoadRequest, fault)
		_, err := s.client.LoadChunk(t.Context(), s.listed, 0)
		wantError(t, err, text)

		commitBlocks(t, s.client, height+1, height+SDKInterval)
		height += SDKInterval
		_, err = s.client.Query(t.Context(), app.Query{})
		noError(t, err)
		_, err = s.client.ListSnapshots(t.Context())
		noError(t, err)
	}

	wantFailure("broken", Exception)
	wantFailure("malformed", func(int) []byte { return appendFrame(nil, LoadRequest+1, message{0xff}) })
	wantFailure("want at most", func(int) []byte {
		return appendFrame(nil, LoadRequest+1, message{}.bytes(1, make([]byte, certificate.MaxChunk+1)))
	})
	wantFailure("deleted", nil)
}

func TestUnansweredListsDoNotPileUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		requests := make(chan struct{}, 3)
		f := &fake{intercept: func(kind protowire.Number, _ net.Conn) bool {
			if kind == ListRequest {
				requests <- struct{}{}
				<-t.Context().Done()
			}
			return false
		}}
		c, _ := connect(t, f.dial, t.TempDir())

		for height := range uint64(cap(requests)) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			_, err := c.ListSnapshots(ctx)
			cancel()
			wantError(t, err, "no answer to ListSnapshots")
			executeAndCommit(t, c, blockOf(height+1))
		}
		if len(requests) != 1 {
			t.Errorf("the application works on %d requests", len(requests))
		}
	})
}

func TestSnapshotReachesNoLaterProcess(t *testing.T) {
	s, f := newSource(t), NewFakeSDK()
	c := connectDeferred(t, f, t.TempDir())
	f.Reset()
	if err := s.applyTo(c); err == nil || f.Calls(OfferRequest) != 0 {
		t.Errorf("a process that has not answered Info gets an offer: %v", err)
	}
}

func TestForeignDescriptorIsRejected(t *testing.T) {
	c := connectDeferred(t, NewFakeSDK(), t.TempDir())
	for _, descriptor := range []string{"", "short", "\x00\x00\x00\x01\xff\xff\xff\xffhash"} {
		listed := transfer.Listed{Height: 4, Chunks: 1, Descriptor: []byte(descriptor)}
		if err := c.Apply(t.Context(), listed, nil, nil); !errors.Is(err, transfer.ErrRejected) {
			t.Errorf("the descriptor %q gives %v", descriptor, err)
		}
	}
}
