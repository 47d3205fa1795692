package dissemination

import (
	"context"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/dissemination/arrival"
	"grapevine/dissemination/protocol"
	"grapevine/dissemination/txs"
)

// metrics holds the metrics that the driver updates itself.
type metrics struct {
	latency    *prometheus.HistogramVec // latency of accepted blocks
	missing    prometheus.Counter       // number of fetched transactions of accepted blocks
	duplicates prometheus.Counter       // number of duplicate announcements
	busy       prometheus.Counter       // seconds in which the loop was busy

	messages *prometheus.CounterVec // number of messages, by type and direction
	bytes    *prometheus.CounterVec // size of messages, by type and direction
	counters *sync.Map              // the counters of both for each [2]string{type, direction}, since a vector takes long to find one
}

// latencyBuckets range from the latency of one hop on a single machine to the latency of a block that only a later pull
// finds.
var latencyBuckets = []float64{.002, .005, .01, .02, .05, .1, .15, .2, .25, .5, 1, 2, 5, 10, 30}

func newMetrics(r prometheus.Registerer, cores collector) metrics {
	m := metrics{
		counters: new(sync.Map),
		latency: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "grapevine_block_latency_seconds", Help: "Time from a block's header until this peer accepted it, by how the block arrived.", Buckets: latencyBuckets,
		}, []string{"via"}),
		missing: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "grapevine_block_missing_txs_total", Help: "Transactions of accepted blocks that had to be fetched.",
		}),
		duplicates: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "grapevine_block_repeated_announcements_total", Help: "Duplicate announcements of blocks that were not accepted yet.",
		}),
		busy: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "grapevine_loop_busy_seconds_total", Help: "Time that the dissemination loop was busy: near one second per second, it is the bottleneck.",
		}),
		messages: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "grapevine_messages_total", Help: "Messages about blocks and transactions, by type and direction; outgoing ones for which a queue had no room count as dropped.",
		}, []string{"type", "direction"}),
		bytes: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "grapevine_message_bytes_total", Help: "Bytes of messages about blocks and transactions, by type and direction.",
		}, []string{"type", "direction"}),
	}
	for _, direction := range []string{"in", "out"} { // small networks send none
		m.messages.WithLabelValues("gossip", direction)
		m.bytes.WithLabelValues("gossip", direction)
	}
	if r != nil {
		r.MustRegister(m.latency, m.missing, m.duplicates, m.busy, m.messages, m.bytes, cores)
	}
	return m
}

// message counts a message. The direction is in, out or dropped.
func (m metrics) message(kind, direction string, size int) {
	found, ok := m.counters.Load([2]string{kind, direction})
	if !ok {
		found = [2]prometheus.Counter{m.messages.WithLabelValues(kind, direction), m.bytes.WithLabelValues(kind, direction)}
		m.counters.Store([2]string{kind, direction}, found)
	}
	counters := found.([2]prometheus.Counter)
	counters[0].Inc()
	counters[1].Add(float64(size))
}

// accepted records an accepted block.
func (m metrics) accepted(a arrival.Accepted) {
	m.latency.WithLabelValues(a.Via.String()).Observe(a.Latency.Seconds())
	m.missing.Add(float64(a.Missing))
	m.duplicates.Add(float64(a.DuplicateAnnouncements))
}

// stats is a snapshot of the cores' counters.
type stats struct {
	protocol.Stats
	txs txs.Stats
}

// stats returns the cores' counters, which the loop reads. After the loop has ended, stats returns the final values.
// Ok is false if the loop has not started yet.
func (d *Driver) stats() (s stats, ok bool) {
	if !d.started.Load() {
		return s, false
	}
	if d.call(context.Background(), func(l *loop, _ time.Time) { s = stats{l.core.Stats(), l.reconciler.Stats()} }) != nil {
		s = *d.finalStats.Load()
	}
	return s, true
}

// collector exports the cores' counters as metrics.
type collector struct{ d *Driver }

var (
	heightDesc         = prometheus.NewDesc("grapevine_height", "Height of the chain's last accepted or durable block, by state.", []string{"state"}, nil)
	inProgressDesc     = prometheus.NewDesc("grapevine_blocks_in_progress", "Blocks that were announced and are not accepted yet.", nil, nil)
	duplicateBytesDesc = prometheus.NewDesc("grapevine_block_again_bytes_total", "Bytes of blocks' transactions that arrived although this peer already had them.", nil, nil)
	eventsDesc         = prometheus.NewDesc("grapevine_protocol_events_total", "Events in the protocol cores, by core and event.", []string{"core", "event"}, nil)
)

// Describe implements prometheus.Collector.
func (c collector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{heightDesc, inProgressDesc, duplicateBytesDesc, eventsDesc} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (c collector) Collect(ch chan<- prometheus.Metric) {
	s, ok := c.d.stats()
	if !ok {
		return
	}
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	gauge(heightDesc, float64(s.Height), "accepted")
	gauge(heightDesc, float64(c.d.cfg.Ledger.Tip().Height), "durable")
	gauge(inProgressDesc, float64(s.Pending))
	ch <- prometheus.MustNewConstMetric(duplicateBytesDesc, prometheus.CounterValue, float64(s.DuplicateBytes))
	sent := c.d.publisher.stats()
	for _, x := range []struct {
		core, event string
		n           uint64
	}{
		{"fresh", "announced", s.Fresh.Announced}, {"fresh", "duplicate", s.Fresh.Duplicates}, {"fresh", "ignored", s.Fresh.Ignored},
		{"fresh", "relayed", s.Fresh.Relayed}, {"fresh", "fetch", s.Fresh.Fetches}, {"fresh", "fetch-timeout", s.Fresh.FetchTimeouts},
		{"fresh", "fetch-refused", s.Fresh.FetchRefusals}, {"fresh", "mismatch", s.Fresh.Mismatches}, {"fresh", "served", s.Fresh.Served},
		{"fresh", "refused", s.Fresh.Refused}, {"fresh", "pull", s.Fresh.Pulls}, {"fresh", "pull-answered", s.Fresh.PullsAnswered},
		{"fresh", "pull-ignored", s.Fresh.PullsIgnored},
		{"spread", "shards", s.Spread.Shards}, {"spread", "vain", s.Spread.Redundant}, {"spread", "early", s.Spread.Early},
		{"spread", "passed", s.Spread.Relayed}, {"spread", "ask", s.Spread.Requests}, {"spread", "timeout", s.Spread.Timeouts},
		{"spread", "refusal", s.Spread.Refusals}, {"spread", "served", s.Spread.Served}, {"spread", "need", s.Spread.RepairRequests},
		{"spread", "unproven", c.d.unproven.Load()},
		{"catch-up", "request", s.Catchup.Requests}, {"catch-up", "timeout", s.Catchup.Timeouts}, {"catch-up", "failure", s.Catchup.Failures},
		{"catch-up", "block", s.Catchup.Blocks}, {"catch-up", "double", s.Catchup.Duplicates},
		{"txs", "exchange", s.txs.Exchanges}, {"txs", "timeout", s.txs.Timeouts}, {"txs", "lacked", s.txs.Missing},
		{"txs", "direct", sent.Direct}, {"txs", "routed", sent.Routed}, {"txs", "gossiped", sent.Gossiped}, {"txs", "fell-back", 0}, // the last stays for dashboards
		{"txs", "relayed", sent.Relayed}, {"txs", "not-relayed", sent.Dropped},
		{"txs", "sliced", sent.Sliced}, {"txs", "slice-forwarded", sent.Slices.Forwarded}, {"txs", "slice-requested", sent.Slices.Requested},
	} {
		ch <- prometheus.MustNewConstMetric(eventsDesc, prometheus.CounterValue, float64(x.n), x.core, x.event)
	}
}
