package node

import (
	"cmp"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/block"
	"grapevine/ordering"
)

// ordererMetrics collects the metrics about the orderers. The rules can change the orderers, and therefore the labels.
type ordererMetrics struct {
	monitor *ordererMonitor
	all     []*prometheus.Desc

	orderers, reachable, running, threshold, term, round, roundChanges *prometheus.Desc
	isLeader, missed, notVoting, notConnected, equivocated             *prometheus.Desc // by orderer
}

func newOrdererMetrics(monitor *ordererMonitor) *ordererMetrics {
	m := &ordererMetrics{monitor: monitor}
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		d := prometheus.NewDesc(name, help, labels, nil)
		m.all = append(m.all, d)
		return d
	}
	m.orderers = desc("grapevine_orderers", "Number of orderers.")
	m.reachable = desc("grapevine_orderers_reachable", "Number of orderers from which this node has received something recently; an orderer counts itself.")
	m.running = desc("grapevine_orderers_running", "Number of reachable orderers, without those that this node knows not to vote, or to which this orderer has no connection.")
	m.threshold = desc("grapevine_orderer_threshold", "Quorum: the number of orderers that must sign a block.")
	m.term = desc("grapevine_orderer_term", "Raft's term, which grows with each election; 0 unless this node is an orderer of Raft.")
	m.round = desc("grapevine_orderer_round", "Round at the next height; 0 unless this node is an orderer of BFT.")
	m.roundChanges = desc("grapevine_orderer_round_changes_total", "Replacements of the leader, by reason; 0 unless this node is an orderer of BFT.", "reason")
	m.isLeader = desc("grapevine_orderer_leader", "1 for the orderer that makes the blocks, 0 for the others, by peer ID.", "orderer")
	m.missed = desc("grapevine_orderer_missed_votes", "Blocks since an orderer's last vote, by peer ID; 0 unless this node is an orderer of BFT.", "orderer")
	m.notVoting = desc("grapevine_orderer_not_voting", "1 for a reachable orderer that this node knows not to vote, 0 for the others, by peer ID.", "orderer")
	m.notConnected = desc("grapevine_orderer_not_connected", "1 for a reachable orderer to which this orderer has no connection, 0 for the others, by peer ID.", "orderer")
	m.equivocated = desc("grapevine_orderer_equivocation_timestamp_seconds", "When this node last saw an orderer vote for two blocks in one round, by peer ID; 0 if it has not since its start.", "orderer")
	return m
}

// Describe implements prometheus.Collector.
func (m *ordererMetrics) Describe(out chan<- *prometheus.Desc) {
	for _, d := range m.all {
		out <- d
	}
}

// Collect implements prometheus.Collector.
func (m *ordererMetrics) Collect(out chan<- prometheus.Metric) {
	add := func(d *prometheus.Desc, value float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, labels...)
	}
	s := m.monitor.status(time.Now())
	bft := cmp.Or(s.bft, &ordering.BFTStatus{})
	add(m.orderers, float64(len(s.orderers)))
	add(m.reachable, float64(s.reachable()))
	add(m.running, float64(s.running()))
	add(m.threshold, float64(s.threshold))
	add(m.term, float64(s.term))
	add(m.round, float64(bft.Round))
	for _, reason := range ordering.RoundChangeReasons() {
		out <- prometheus.MustNewConstMetric(m.roundChanges, prometheus.CounterValue, float64(bft.Changes[reason]), reason)
	}
	equivocatedAt := map[block.PublicKey]int64{}
	for _, v := range bft.Equivocations {
		equivocatedAt[v.Orderer] = v.Noticed.Unix()
	}
	for i, o := range s.orderers {
		add(m.isLeader, oneIf(o.Peer == s.leader), string(o.Peer))
		add(m.missed, float64(o.missed), string(o.Peer))
		add(m.notVoting, oneIf(o.notVoting), string(o.Peer))
		add(m.notConnected, oneIf(o.notConnected), string(o.Peer))
		add(m.equivocated, float64(equivocatedAt[s.rules.Orderers[i]]), string(o.Peer))
	}
}
