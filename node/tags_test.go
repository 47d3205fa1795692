package node_test

import (
	"log/slog"
	"maps"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/internal/test/testkit"
	"grapevine/node"
	"grapevine/p2p/wire"
)

// tagWatcher has what a node's OnTags was told, and the node's log.
type tagWatcher struct {
	mu   sync.Mutex
	tags map[wire.PeerID]map[string]string
	log  testkit.Buffer
	busy chan struct{} // OnTags does not return until this is closed
}

func (w *tagWatcher) onTags(p wire.PeerID, tags map[string]string) {
	<-w.busy
	w.mu.Lock()
	defer w.mu.Unlock()
	w.tags[p] = tags
}

func (w *tagWatcher) has(p wire.PeerID, want map[string]string) func() bool {
	return func() bool {
		w.mu.Lock()
		defer w.mu.Unlock()
		return maps.Equal(w.tags[p], want)
	}
}

func TestEmbeddersAreToldOfTags(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		seen := &tagWatcher{tags: map[wire.PeerID]map[string]string{}, busy: make(chan struct{})}
		w := newTestNetwork(t, 2, func(i int, c *node.Config) {
			if i == 0 {
				c.OnTags, c.Logger = seen.onTags, slog.New(slog.NewTextHandler(&seen.log, nil))
			} else {
				c.Tags = map[string]string{"name": "bob", "zone": "a"}
			}
		})
		defer w.stop()
		bob := w.nodes[1].ID()
		w.waitFor(5*time.Second, "the first tags arrive", func() bool { return w.nodes[0].Tags(bob)["zone"] == "a" })
		if err := w.nodes[1].SetTags(map[string]string{"role": "gateway"}, "zone"); err != nil {
			t.Error(err)
		}
		w.waitFor(2*time.Second, "a slow OnTags holds nothing up", func() bool { return w.nodes[0].Tags(bob)["role"] == "gateway" })
		close(seen.busy)
		w.waitFor(time.Second, "OnTags has the latest tags", seen.has(bob, map[string]string{"name": "bob", "role": "gateway"}))

		w.restart(1, func(c *node.Config) { c.Tags = nil })
		w.waitFor(time.Minute, "OnTags is told that the tags are gone", seen.has(bob, nil))
		if want := `msg="neighbour down" peer=` + string(bob) + " peer_name=bob cause="; !strings.Contains(seen.log.String(), want) {
			t.Errorf("the log lacks %s:\n%s", want, &seen.log)
		}
	})
}
