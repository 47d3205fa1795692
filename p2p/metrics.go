package p2p

import (
	"errors"
	"fmt"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/p2p/wire"
)

// metrics has a host's metrics. There is a counter for each lane, so that counting a message needs no look-up by label. The
// comments list the labels of the vectors.
type metrics struct {
	bytesOut, bytesIn       [wire.NumLanes]prometheus.Counter
	messagesOut, messagesIn [wire.NumLanes]prometheus.Counter
	bytes                   *prometheus.CounterVec // lane, direction
	drops                   *prometheus.CounterVec // lane, reason
	offences                *prometheus.CounterVec // offence
	goodbyes                *prometheus.CounterVec // code, direction
	dials                   *prometheus.CounterVec // result
	gated                   *prometheus.CounterVec // reason
	pubsub                  *prometheus.CounterVec // event
	pubsubBytes             *prometheus.CounterVec // direction

	all        []prometheus.Collector
	registerer prometheus.Registerer
}

const namespace, subsystem = "grapevine", "p2p"

func newMetrics() *metrics {
	m := &metrics{}
	vec := func(name, help string, labels ...string) *prometheus.CounterVec {
		v := prometheus.NewCounterVec(prometheus.CounterOpts{Namespace: namespace, Subsystem: subsystem, Name: name, Help: help}, labels)
		m.all = append(m.all, v)
		return v
	}
	m.bytes = vec("bytes_total", "Bytes of the lanes' frames and datagrams, and of the state exchange.", "lane", "direction")
	messages := vec("messages_total", "Messages on the lanes.", "lane", "direction")
	m.drops = vec("drops_total", "Dropped outgoing messages.", "lane", "reason")
	m.offences = vec("offences_total", "Offences of peers.", "offence")
	m.goodbyes = vec("goodbyes_total", "Goodbyes by code.", "code", "direction")
	m.dials = vec("dials_total", "Dials by result.", "result")
	m.gated = vec("gated_total", "Connections that the connection gater refused.", "reason")
	m.pubsub = vec("pubsub_messages_total", "Messages on the transactions' topic, by result.", "event")
	m.pubsubBytes = vec("pubsub_bytes_total", "Bytes of GossipSub's packets.", "direction")
	for lane := range wire.NumLanes {
		m.bytesOut[lane] = m.bytes.WithLabelValues(lane.String(), "out")
		m.bytesIn[lane] = m.bytes.WithLabelValues(lane.String(), "in")
		m.messagesOut[lane] = messages.WithLabelValues(lane.String(), "out")
		m.messagesIn[lane] = messages.WithLabelValues(lane.String(), "in")
	}
	return m
}

// gauge adds a gauge whose value is computed when the metrics are read.
func (m *metrics) gauge(name, help string, labels prometheus.Labels, f func() float64) {
	m.all = append(m.all, prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Namespace: namespace, Subsystem: subsystem, Name: name, Help: help, ConstLabels: labels,
	}, f))
}

func (m *metrics) register(r prometheus.Registerer) error {
	if r == nil {
		return nil
	}
	m.registerer = r
	var errs []error
	for _, c := range m.all {
		errs = append(errs, r.Register(c))
	}
	if err := errors.Join(errs...); err != nil {
		m.unregister()
		return fmt.Errorf("registering metrics: %w", err)
	}
	return nil
}

func (m *metrics) unregister() {
	if m.registerer != nil {
		for _, c := range m.all {
			m.registerer.Unregister(c)
		}
	}
}

// drop counts an outgoing message that is dropped.
func (m *metrics) drop(lane wire.Lane, reason string) {
	m.drops.WithLabelValues(lane.String(), reason).Inc()
}

// denied counts a connection that the gater refuses.
func (m *metrics) denied(reason string) { m.gated.WithLabelValues(reason).Inc() }

func (h *Host) addGauges() {
	h.metrics.gauge("neighbours", "Number of neighbours.", nil, func() float64 {
		return float64(h.table.count())
	})
	h.metrics.gauge("mesh_peers", "Peers in GossipSub's mesh for transactions.", nil, func() float64 {
		return float64(h.topic.tracer.meshSize())
	})
	for lane := range wire.NumLanes {
		h.metrics.gauge("queue_bytes", "Bytes in the outgoing queues.", prometheus.Labels{"lane": lane.String()}, func() float64 {
			sum := 0
			for _, l := range h.table.neighbourLinks() {
				sum += l.queues[lane].size()
			}
			return float64(sum)
		})
	}
}
