package spread

import (
	"testing"
	"time"

	"grapevine/coding"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// addBlockOf64Leaves adds a block whose body has 64 leaves of data.
func addBlockOf64Leaves(s *Spreader) *entry {
	code := coding.Geometry{Symbol: 64, Leaf: 16, Data: 1024, Parity: 1024}
	return s.addBlock(longAgo, message.Block{Height: 1, IDListCode: code, BodyCode: code})
}

func TestPeerReportsAtOnceThatThePlannedLeavesFallShort(t *testing.T) {
	for planned, want := range map[int]time.Duration{63: 0, 64: firstReportAfter} {
		s := New(Config{}, 1)
		b := addBlockOf64Leaves(s)
		b.idListDecoded = true
		b.planned = planned

		s.requester.scheduleReport(longAgo, b, b.body)
		if got := b.reports.dueAt.Sub(longAgo); got != want {
			t.Errorf("with an empty pool and %d planned leaves, the report is due after %v, want %v", planned, got, want)
		}
	}
}

func TestEachSpanIsAGroupOfItsOwnUnderLoss(t *testing.T) {
	for lossShare, want := range map[float64]bool{firstLossShare: false, 2 * firstLossShare: true} {
		s := New(Config{}, 1)
		s.sender.model.lossShare = lossShare
		b := addBlockOf64Leaves(s)
		b.source = newSourceBlock([]wire.PeerID{"a", "b"}, b.block, 2)

		s.sender.queueForRelays(b, message.PartBody, 0, 64)
		if spans := len(s.pacer.queue[0].group.batches); (spans == 1) != want {
			t.Errorf("with a loss share of %v, a group has %d spans", lossShare, spans)
		}
	}
}
