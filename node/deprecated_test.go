package node

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"grapevine/dissemination/fresh"
	"grapevine/dissemination/protocol"
	"grapevine/p2p"
)

// Deprecated fields override Protocol, and leave it unchanged where they are not set.
func TestDeprecatedFields(t *testing.T) {
	c := Config{
		Protocol: protocol.Config{Fresh: fresh.Config{Fanout: 3, PullEvery: time.Minute}},
		Preset:   "fabric", Mode: "pull", Fanout: 5, FetchTimeout: time.Second, NoCatchup: true, MaxMembers: 64,
	}.withDefaults()
	want := protocol.Config{Fresh: fresh.Config{Mode: fresh.PullOnly, Fanout: 5, PullEvery: time.Minute, FetchTimeout: time.Second}, NoCatchup: true}
	if c.Protocol != want {
		t.Errorf("the protocol's configuration is %+v, want %+v", c.Protocol, want)
	}
	if c.MaxMembers != 128 {
		t.Errorf("MaxMembers is %d, want the minimum, 128", c.MaxMembers)
	}
	if _, err := (Config{Mode: "shout"}).protocol(); err == nil {
		t.Error("an unknown mode was accepted")
	}
}

// Neighbours is limited to the number of possible connections. Earlier releases accepted up to 1,024.
func TestTooManyNeighbours(t *testing.T) {
	for given, want := range map[int]int{0: 0, 8: 8, p2p.MaxConfigNeighbours: 192, 1024: 192} {
		if got := (Config{Neighbours: given}).withDefaults().Neighbours; got != want {
			t.Errorf("with Neighbours %d the node uses %d, want %d", given, got, want)
		}
	}
}

// A network that is too small for GossipSub has its metrics, at 0, as boards and alerts of release bc0ae02 expect.
func TestMetricsOfGossipSubExistInSmallNetworks(t *testing.T) {
	cfg := soloConfig(t)
	cfg.Registry = prometheus.NewRegistry()
	n, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	page := httptest.NewRecorder()
	promhttp.HandlerFor(cfg.Registry, promhttp.HandlerOpts{}).ServeHTTP(page, httptest.NewRequest(http.MethodGet, "/", nil))
	for _, series := range []string{
		`grapevine_p2p_pubsub_messages_total{event="accepted"}`, `grapevine_p2p_pubsub_messages_total{event="duplicate"}`,
		`grapevine_p2p_pubsub_bytes_total{direction="in"}`, `grapevine_messages_total{direction="in",type="gossip"}`,
		`grapevine_message_bytes_total{direction="out",type="gossip"}`,
	} {
		if !strings.Contains(page.Body.String(), series+" 0\n") {
			t.Errorf("%s is missing, or not 0", series)
		}
	}
}
