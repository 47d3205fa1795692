package node

import (
	"cmp"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/ordering"
)

// Describe implements prometheus.Collector. The metrics of any status with an orderer have all descriptions.
func (m *ordererMonitor) Describe(out chan<- *prometheus.Desc) {
	blank := &ordererStatus{rules: &chain.Rules{Orderers: make([]block.PublicKey, 1)}, orderers: make([]ordererRecord, 1)}
	for _, metric := range blank.metrics() {
		out <- metric.Desc()
	}
}

// Collect implements prometheus.Collector.
func (m *ordererMonitor) Collect(out chan<- prometheus.Metric) {
	for _, metric := range m.status(time.Now()).metrics() {
		out <- metric
	}
}

// metrics returns the metrics about the orderers. The rules can change the orderers, and therefore the labels.
func (s *ordererStatus) metrics() (all []prometheus.Metric) {
	add := func(name, help string, value float64, orderer ...string) {
		desc := prometheus.NewDesc(name, help, []string{"orderer"}[:len(orderer)], nil)
		all = append(all, prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, value, orderer...))
	}
	bft := cmp.Or(s.bft, &ordering.BFTStatus{})
	add("grapevine_orderers", "Number of orderers.", float64(len(s.orderers)))
	add("grapevine_orderers_reachable", "Number of orderers from which this peer has received something recently; an orderer counts itself.", float64(s.reachable()))
	add("grapevine_orderers_running", "Number of reachable orderers, without those that this peer knows not to vote, or to which this orderer has no connection.", float64(s.running()))
	add("grapevine_orderer_threshold", "Quorum: the number of orderers that must sign a block.", float64(s.rules.Threshold))
	add("grapevine_orderer_term", "Raft's term, which grows with each election; 0 unless this peer is an orderer of Raft.", float64(s.term))
	add("grapevine_orderer_round", "Round at the next height; 0 unless this peer is an orderer of BFT.", float64(bft.Round))
	add("grapevine_orderer_round_timeout_seconds", "Time-out of a round, which grows while blocks are slow; 0 unless this peer is an orderer of BFT.", bft.Timeout.Seconds())
	changes := prometheus.NewDesc("grapevine_orderer_round_changes_total", "Replacements of the leader, by reason; 0 unless this peer is an orderer of BFT.", []string{"reason"}, nil)
	for _, reason := range ordering.RoundChangeReasons() {
		all = append(all, prometheus.MustNewConstMetric(changes, prometheus.CounterValue, float64(bft.Changes[reason]), reason))
	}
	equivocatedAt := map[block.PublicKey]int64{}
	for _, v := range bft.Equivocations {
		equivocatedAt[v.Orderer] = v.Noticed.Unix()
	}
	for i, o := range s.orderers {
		id := string(o.Peer)
		add("grapevine_orderer_leader", "1 for the orderer that makes the blocks, 0 for the others, by peer ID.", oneIf(o.Peer == s.leader), id)
		add("grapevine_orderer_missed_votes", "Blocks since an orderer's last vote, by peer ID; 0 unless this peer is an orderer of BFT.", float64(o.missed), id)
		add("grapevine_orderer_not_voting", "1 for a reachable orderer that this peer knows not to vote, 0 for the others, by peer ID.", oneIf(o.notVoting), id)
		add("grapevine_orderer_not_connected", "1 for a reachable orderer to which this orderer has no connection, 0 for the others, by peer ID.", oneIf(o.notConnected), id)
		add("grapevine_orderer_equivocation_timestamp_seconds", "When this peer last saw an orderer vote for two blocks in one round, by peer ID; 0 if it has not since its start.", float64(equivocatedAt[s.rules.Orderers[i]]), id)
	}
	return all
}
