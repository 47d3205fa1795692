package node

import (
	"cmp"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/internal/ordering/cutting"
	"grapevine/ordering"
)

// throughput returns what limits the throughput, as this node sees it. A cause at its orderer comes first, since the
// throttle only reacts to that.
func (n *Node) throughput() ordering.Throughput {
	var active any = n.orderer
	if o, ok := n.orderer.(*chainOrderer); ok {
		active = o.consensus
		if len(n.rules().Orderers) == 1 {
			active = o.solo
		}
	}

	var t ordering.Throughput
	if o, ok := active.(interface{ Throughput() ordering.Throughput }); ok {
		t = o.Throughput()
	}
	if time.Since(n.driver.ThrottledAt()) < cutting.BottleneckLasts {
		t.Bottleneck = cmp.Or(t.Bottleneck, cutting.IntakeThrottle)
	}
	t.Bottleneck = cmp.Or(t.Bottleneck, cutting.NoBottleneck)

	// All other bottlenecks can be effects of loss, and a node that lacks processor time loses packets too.
	isConfigured := t.Bottleneck == cutting.BlockSizeSetting || t.Bottleneck == cutting.NetworkMaximum
	switch {
	case n.cfg.Dir != "" && (reserve{&n.view, n.cfg.Dir}).roomForTxs() <= 0:
		t.Bottleneck = cutting.DiskSpace
	case isConfigured:
	case n.overload.isRecent():
		t.Bottleneck = cutting.Processor
	case n.host.IsLimitedByLoss():
		t.Bottleneck = cutting.PacketLoss
	}
	return t
}

// overload records when a submission last waited long for the processor.
type overload struct {
	at atomic.Pointer[time.Time] // nil: never
}

func (o *overload) note() { o.at.Store(new(time.Now())) }

func (o *overload) isRecent() bool {
	at := o.at.Load()
	return at != nil && time.Since(*at) < cutting.BottleneckLasts
}

// throughputMetrics collects the metrics of a throughput.
type throughputMetrics func() ordering.Throughput

// Describe implements prometheus.Collector.
func (throughputMetrics) Describe(out chan<- *prometheus.Desc) {
	blank := throughputMetrics(func() ordering.Throughput { return ordering.Throughput{} })
	prometheus.DescribeByCollect(blank, out)
}

// Collect implements prometheus.Collector.
func (read throughputMetrics) Collect(out chan<- prometheus.Metric) {
	t := read()

	limit := prometheus.NewDesc("grapevine_block_limit_bytes",
		"Largest body that the next block may have; 0 unless this peer makes the blocks.", nil, nil)
	out <- prometheus.MustNewConstMetric(limit, prometheus.GaugeValue, float64(t.BlockLimit))

	bottleneck := prometheus.NewDesc("grapevine_bottleneck",
		"1 for what limits the throughput now, as this peer sees it, 0 for the others, by cause.", []string{"cause"}, nil)
	for _, cause := range cutting.Bottlenecks() {
		out <- prometheus.MustNewConstMetric(bottleneck, prometheus.GaugeValue, oneIf(cause == t.Bottleneck), cause)
	}
}
