package local

import (
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"google.golang.org/protobuf/proto"

	"grapevine/api/apipb"
)

// fakeAPI is a peer whose chain grows by step blocks with each request for its status.
type fakeAPI struct {
	isReady bool
	step    uint64
	height  atomic.Uint64
}

func (f *fakeAPI) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	status, _ := proto.Marshal(&apipb.GetStatusResponse{Ready: f.isReady, Height: f.height.Add(f.step)})
	w.Header().Set("Content-Type", "application/proto")
	w.Write(status)
}

// serve returns the address of the API.
func (f *fakeAPI) serve(t *testing.T) string {
	s := httptest.NewUnstartedServer(f)
	s.Config.Protocols = new(http.Protocols)
	s.Config.Protocols.SetHTTP1(true)
	s.Config.Protocols.SetUnencryptedHTTP2(true)
	s.Start()
	t.Cleanup(s.Close)
	return s.Listener.Addr().String()
}

// A node is ready when it is a few blocks behind. Start waits for those too, but not for the blocks of a halted peer.
func TestStartWaitsForTheMissedBlocks(t *testing.T) {
	started, healthy, halted := &fakeAPI{isReady: true, step: 1}, &fakeAPI{isReady: true, step: 3}, &fakeAPI{step: 5}
	n := withApp(t, "")
	n.Peers[0].API = started.serve(t)
	for _, other := range []*fakeAPI{healthy, halted} {
		process, _ := sleeper(t)
		n.Peers = append(n.Peers, Peer{API: other.serve(t), Process: process})
	}
	if err := n.save(); err != nil {
		t.Fatal(err)
	}
	if err := Start(t.Context(), n.dir, 0, hang); err != nil {
		t.Fatal(err)
	}
	if height := started.height.Load(); height != 3 {
		t.Errorf("Start has returned at height %d, want 3", height)
	}
}
