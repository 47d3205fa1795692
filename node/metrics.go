package node

import (
	"cmp"
	"fmt"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"grapevine/internal/machine/signer"
	"grapevine/mempool"
)

// addMetrics creates the metrics that belong to no single part, and registers all of this node's metrics in
// Config.Registry.
func (n *Node) addMetrics() error {
	poolCounter := func(name, help string, f func(mempool.Stats) float64) prometheus.Collector {
		return counter(name, help, func() float64 { return f(n.pool.Stats()) })
	}
	intake := func() int { return int(n.driver.IntakeRate()) }
	n.metrics.MustRegister(
		gauge("grapevine_intake_bytes_per_second", "Bytes of submitted transactions that can be admitted per second; falls when transactions wait long for blocks, or peers fall behind.", intake),
		gauge("grapevine_admission_bytes_per_second", "Deprecated: use grapevine_intake_bytes_per_second.", intake),
		gauge("grapevine_pool_txs", "Transactions in the pool.", func() int { txs, _, _ := n.pool.Pending(); return txs }),
		gauge("grapevine_pool_waiting_txs", "Transactions that wait for their predecessors before they enter the pool.", n.pool.Waiting),
		gauge("grapevine_pool_bytes", "Bytes of the transactions in the pool.", func() int { _, bytes, _ := n.pool.Pending(); return bytes }),
		poolCounter("grapevine_pool_accepted_total", "Transactions accepted into the pool, from clients and gossip.",
			func(s mempool.Stats) float64 { return float64(s.Accepted) }),
		poolCounter("grapevine_pool_refused_total", "Transactions refused by the pool.",
			func(s mempool.Stats) float64 { return float64(s.Refused) }),
		poolCounter("grapevine_pool_committed_total", "Transactions that left the pool in a block.",
			func(s mempool.Stats) float64 { return float64(s.Committed) }),
		poolCounter("grapevine_pool_expired_total", "Transactions that expired in the pool.",
			func(s mempool.Stats) float64 { return float64(s.Expired) }),
		poolCounter("grapevine_pool_wait_seconds_total", "Total time that committed transactions spent in the pool.",
			func(s mempool.Stats) float64 { return s.Waited.Seconds() }),
	)
	n.apiRefusals = prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "grapevine_api_refusals_total", Help: "API requests refused for their credentials, host or origin, or by the limit on streams, by code: unauthenticated, permission_denied, resource_exhausted for guessing, too_many_streams, unavailable.",
	}, []string{"code"})
	for _, code := range []string{"unauthenticated", "permission_denied", "resource_exhausted", "too_many_streams", "unavailable"} {
		n.apiRefusals.WithLabelValues(code)
	}
	n.metrics.MustRegister(n.monitor, n.apiRefusals, n.certificateMetric(), throughputMetrics(n.throughput))
	n.metrics.MustRegister(n.healthMetrics()...)
	if n.app != nil {
		n.metrics.MustRegister(n.appMetrics()...)
		n.metrics.MustRegister(snapshotMetrics(n)...)
	}
	for _, c := range []prometheus.Collector{collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{})} {
		_ = n.cfg.Registry.Register(c) // fails if the embedding program has already registered these metrics
	}
	if err := n.cfg.Registry.Register(n.metrics); err != nil {
		return fmt.Errorf("node: Config.Registry already has metrics with these names, maybe of another node: give each node its own registry, and join them with prometheus.WrapRegistererWith: %w", err)
	}
	n.closers = append(n.closers, func() error { n.cfg.Registry.Unregister(n.metrics); return nil })
	return nil
}

// healthMetrics returns the metrics that are meant for alerts.
func (n *Node) healthMetrics() []prometheus.Collector {
	return []prometheus.Collector{
		gauge("grapevine_ready", "1 if the peer is ready according to /readyz, else 0.", func() float64 { return oneIf(n.Ready() == nil) }),
		gauge("grapevine_behind", "1 while this peer does not keep up with the chain's proven height, else 0.",
			func() float64 { return oneIf(n.driver.Progress().Behind) }),
		signingTime{signer.Key(n.cfg.Key)},
		gauge("grapevine_halted", "1 if this peer appends no more blocks because the orderer broke the rules, else 0.",
			func() float64 { return oneIf(n.halted.Load() != nil) }),
		gauge("grapevine_last_block_timestamp_seconds", "Time of the chain's last block, by the orderer's clock; 0 in an empty chain.",
			func() float64 { return float64(n.ledger.Tip().TimeNano) / 1e9 }),
		gauge("grapevine_ledger_base_height", "Height of the oldest block that this peer has.", func() float64 { return float64(n.ledger.Base()) }),
		gauge("grapevine_ledger_disk_bytes", "Disk space of the ledger.", func() float64 { return float64(n.ledger.DiskBytes()) }),
		gauge("grapevine_ledger_room_bytes", "Free disk space above the ledger's reserve, with 1 MiB for each inode if these are scarce; the peer exits if it is negative.", reserve{&n.view, n.cfg.Dir}.roomMetric),
		gauge("grapevine_orderer_silent_seconds", "Time since the orderer's last sign of life, or since this peer's start if there was none; 0 at the orderer.",
			func() float64 {
				if n.isOrderer() {
					return 0
				}
				return time.Since(cmp.Or(n.monitor.ordererLastHeard(), n.started)).Seconds()
			}),
		gauge("grapevine_live_members", "Live members of the network, as this peer sees them, including itself.",
			func() float64 { return float64(n.host.Census().Alive) }),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "grapevine_build_info", Help: "Always 1; the label software is this peer's version.", ConstLabels: prometheus.Labels{"software": n.cfg.Software},
		}, func() float64 { return 1 }),
	}
}

// appMetrics returns the metrics of a node with an application.
func (n *Node) appMetrics() []prometheus.Collector {
	return []prometheus.Collector{
		gauge("grapevine_app_height", "Height of the last block that the application has committed.", func() uint64 { return n.app.Status().Height }),
		counter("grapevine_app_txs_total", "Transactions in the blocks that the application has executed, replays included.", func() uint64 { return n.app.Status().Txs }),
		counter("grapevine_app_failures_total", "Failed attempts to use the application.", func() uint64 { return n.app.Status().Failures }),
		gauge("grapevine_app_overloaded", "1 while payloads are refused because most orderers' applications are overloaded, else 0.",
			func() float64 { return oneIf(n.pressure.wasOverloaded()) }),
		gauge("grapevine_app_differing_members", "Members that report another state of the application.", func() uint64 { return uint64(len(n.comparison.verdict().Differing)) }),
		gauge("grapevine_app_diverged_height", "First height at which the application is known to differ from a certificate or from most members, else 0.",
			func() uint64 { return apiApp{n}.Status().DivergedAt }),
		gauge("grapevine_app_uncertified_height", "Height of a block on which the orderers differ, so that it cannot be certified, else 0.",
			func() uint64 { return apiApp{n}.Status().UncertifiedAt }),
	}
}

func oneIf(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

func gauge[T int | uint64 | float64](name, help string, f func() T) prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 { return float64(f()) })
}

func counter[T uint64 | float64](name, help string, f func() T) prometheus.Collector {
	return prometheus.NewCounterFunc(prometheus.CounterOpts{Name: name, Help: help}, func() float64 { return float64(f()) })
}

// certificateMetric returns the metric that announces the end of the API's certificate.
func (n *Node) certificateMetric() prometheus.Collector {
	return gauge("grapevine_api_certificate_expiry_timestamp_seconds", "When the certificate that the API presents expires, in Unix time; 0 without TLS.", func() float64 {
		if expiry := n.certificateExpiry.Load(); expiry != nil {
			return float64(max(0, (*expiry)().Unix()))
		}
		return 0
	})
}

var signingTimeDesc = prometheus.NewDesc("grapevine_key_agent_signing_seconds",
	"Time of the signatures by the key's agent, with the wait for their turn; none without an agent.", nil, nil)

// signingTime is the collector of signingTimeDesc.
type signingTime struct{ key signer.Key }

func (signingTime) Describe(descs chan<- *prometheus.Desc) { descs <- signingTimeDesc }

func (s signingTime) Collect(metrics chan<- prometheus.Metric) {
	signatures, took := s.key.Usage()
	metrics <- prometheus.MustNewConstSummary(signingTimeDesc, uint64(signatures), took.Seconds(), nil)
}
