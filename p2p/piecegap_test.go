package p2p

import (
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/internal/p2p/fec"
	"grapevine/p2p/wire"
)

// Shapes as a sender chooses them. Only the pieces of the largest one are too large to share a packet.
var (
	voteShape    = fec.Shape{Size: 200, Data: 1, Parity: 2}
	batchShape   = fec.Shape{Size: 3600, Data: 6, Parity: 1}
	largestShape = fec.Shape{Size: fec.MaxMessage, Data: 9, Parity: 1}
)

// gapsForPieces sends a message in virtual time, and returns how many whole gaps that has taken. In an idle process on Linux, each
// would take a millisecond.
func gapsForPieces(t *testing.T, l *link, number uint64, shape fec.Shape) int {
	pieces := fec.EncodePieces(wire.Txs, fec.Out[[]byte]{Msg: make([]byte, shape.Size), Number: number, Shape: shape})
	start := time.Now()
	if err := l.sendPieces(wire.Txs, pieces); err != nil {
		t.Fatal(err)
	}
	return int(time.Since(start) / pieceGap)
}

func TestPiecesLeaveInTheirOwnPacketsWithoutAGap(t *testing.T) {
	for _, shape := range []fec.Shape{voteShape, batchShape, largestShape} {
		t.Run(fmt.Sprint(shape.Size, " bytes"), func(t *testing.T) {
			inBubble(t, func(t *testing.T, p *packets) {
				var sent atomic.Int64
				a, b := tappedPair(t, p, versionHigh, func(send func()) {
					sent.Add(1)
					send()
				})
				l := a.table.neighbourLink(b.ID())

				const messages = 100
				gaps := 0
				for number := range uint64(messages) {
					time.Sleep(100 * time.Millisecond) // all earlier packets are acknowledged
					synctest.Wait()
					sent.Store(0)

					gaps += gapsForPieces(t, l, number, shape)
					time.Sleep(10 * time.Millisecond) // QUIC paces a burst of large packets
					synctest.Wait()
					if sent.Load() < int64(shape.Pieces()) {
						t.Fatalf("the %d pieces of message %d have left in %d packets", shape.Pieces(), number, sent.Load())
					}
				}

				if gaps > 0 {
					t.Errorf("%d messages of %d pieces have taken %d gaps: want none", messages, shape.Pieces(), gaps)
				}
			})
		})
	}
}

func TestOnlySmallPiecesPauseBehindAFullCongestionWindow(t *testing.T) {
	inBubble(t, func(t *testing.T, p *packets) {
		var isCut atomic.Bool
		a, b := tappedPair(t, p, versionHigh, func(send func()) {
			if !isCut.Load() {
				send()
			}
		})
		l := a.table.neighbourLink(b.ID())

		isCut.Store(true)
		defer isCut.Store(false)
		a.Send(b.ID(), wire.Bodies, make([]byte, 200_000))
		time.Sleep(40 * time.Millisecond) // it fills the window, and no probe is due yet

		if gaps := gapsForPieces(t, l, 0, batchShape); gaps != batchShape.Pieces()-1 {
			t.Errorf("small pieces have taken %d gaps: want one between any two", gaps)
		}
		if gaps := gapsForPieces(t, l, 1, largestShape); gaps != 0 {
			t.Errorf("large pieces have taken %d gaps: want none", gaps)
		}
	})
}
