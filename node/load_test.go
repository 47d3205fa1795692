package node_test

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/chain"
	"grapevine/internal/test/simlinks"
	"grapevine/internal/test/testapp"
)

// One member submits transactions that each state a percentage of the gas of a block. Another one submits small ones.
func TestLargeSourcesShareTheGasOfBlocks(t *testing.T) {
	for _, percent := range []uint64{0, 30} {
		t.Run(fmt.Sprint(percent), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const perBlock, blocks = 100, 10
				w, _ := meshWithRules(t, 6, asItIs, limitGas, spaceBlocks(5*time.Second))
				defer w.stop()
				heavy, light := w.sequenceAt(4, 0), w.sequenceAt(5, 0)
				heavy.payload = func(int) []byte { return testapp.WithGas(blockGas * percent / 100) }
				light.payload = func(int) []byte { return testapp.WithGas(blockGas / perBlock) }

				heavy.send(40)
				for range blocks {
					light.send(perBlock * 4 / 10)
					time.Sleep(5 * time.Second) // virtual
				}
				t.Logf("committed: %d small and %d large ones; refused: %d small ones", light.committed(), heavy.committed(), light.refused)
				if light.committed() < (light.accepted+light.refused)*8/10 {
					t.Error("a member that needs 40 % of the gas does not get it beside one other")
				}
			})
		})
	}
}

// A client offers four times what the blocks hold. The intake has to refuse the excess, so that queues stay short.
func TestLargeOverloadIsRefusedWithALeastInterval(t *testing.T) {
	for _, interval := range []time.Duration{5 * time.Second, 6 * time.Second, 7 * time.Second, 10 * time.Second} {
		t.Run(interval.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const perSecond = 2 // transactions of 32 kB that the blocks hold
				w := newTestNetwork(t, 1, nil)
				defer w.stop()
				limit := chain.Step{Action: chain.SetMaxBlockTxs, Value: uint64(perSecond * interval.Seconds())}
				w.commit(0, w.change(0, spaceBlocks(interval), limit), time.Minute)

				c := w.sequenceAt(0, 32_000)
				stop := c.keepSending(1, time.Second/(4*perSecond))
				var backlog []int
				for range 6 {
					time.Sleep(30 * time.Second) // virtual
					count, _ := w.nodes[0].Pending()
					backlog = append(backlog, count/perSecond)
				}
				stop()
				t.Logf("accepted %d, refused %d, committed %d; seconds of backlog: %v", c.accepted, c.refused, c.committed(), backlog)
				if last := backlog[len(backlog)-1]; last > 60 {
					t.Errorf("a new transaction waits for %d s", last)
				}
			})
		})
	}
}

// For redundancy, a client gives each request to a second peer as soon as the first has answered.
func TestLargeSecondOriginUploadsABatchOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const first, second, size = 4, 5, 16_000
		w, _ := meshWithRules(t, 8, asItIs)
		defer w.stop()
		c := w.sequenceAt(first, size)
		for range 60 {
			txs := c.send(4)
			time.Sleep(20 * time.Millisecond) // virtual
			if _, err := w.nodes[second].Submit(t.Context(), txs); err != nil {
				t.Fatal(err)
			}
			time.Sleep(80 * time.Millisecond) // virtual
		}
		c.wantOrder()

		copies := func(i int) float64 {
			return w.series(i)[`grapevine_message_bytes_total{direction="out",type="slice"}`] / float64(c.accepted*size)
		}
		t.Logf("uploaded copies: %.1f at the first origin, and %.1f at the second", copies(first), copies(second))
		if copies(second) > 2.5 {
			t.Error("want one copy as an origin, and one as a relay")
		}
	})
}

// The link between the origin and the leader goes silent. The relays still deliver every slice to the leader.
func TestLargeSilentLinkToTheLeaderRefusesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const origin, seconds, perSecond = 4, 20, 15 // 2 Mbit/s, or 4 % of a link
		w, order := meshWithRules(t, 5, asItIs)
		defer w.stop()
		c := w.sequenceAt(origin, 16_000)
		stop := c.keepSending(perSecond/5, time.Second/5)
		w.cutLink(origin, order[0])
		time.Sleep(seconds * time.Second) // virtual
		stop()
		c.wantOrder()
		if c.accepted < seconds*perSecond*9/10 {
			t.Errorf("the origin has accepted %d of %d", c.accepted, seconds*perSecond)
		}
	})
}

// The chain is idle and has the longest interval, and the next orderer is down.
func TestLargeStepDownWithALeastInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, order := meshWithRules(t, 4, asItIs, spaceBlocks(10*time.Second))
		defer w.stop()
		w.stopNode(order[1])

		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		if leader, err := w.nodes[order[0]].StepDown(ctx); err != nil || leader != nodeKey(order[2]).Public() {
			t.Errorf("the leader is %v, %v", leader, err)
		}
	})
}

// Gas limits the blocks, so that no other leader would be faster.
func TestLargeBacklogOfGasEndsOneTermAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, order := meshWithRules(t, 4, asItIs, limitGas, spaceBlocks(5*time.Second))
		defer w.stop()
		c := w.sequenceAt(order[3], 0)
		c.payload = func(int) []byte { return testapp.WithGas(blockGas / 10) }
		c.send(300) // 150 s
		c.wantOrder()
		if changes := w.leaderChanges(order[3]); changes != 2 {
			t.Errorf("the leader has changed %d times", changes)
		}
	})
}

func TestLargeStatusNamesPacketLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const origin, series = 1, `grapevine_bottleneck{cause="packet_loss"}`
		w := openNodes(t, 2, usualLink, nil)
		w.latency.Store(int64(50 * time.Millisecond))
		w.runAll()
		defer w.stop()
		w.awaitReady()

		defer w.sequenceAt(origin, 20_000).keepSending(2, 100*time.Millisecond)()
		time.Sleep(5 * time.Second) // virtual
		if w.series(origin)[series] != 0 {
			t.Error("the bottleneck of a link without loss is packet loss")
		}

		var packets atomic.Int64
		w.partition.Store(new(func(from, _ net.Addr) bool { return simlinks.Host(from) == origin && packets.Add(1)%100 == 0 }))
		w.waitFor(2*time.Minute, "the bottleneck is packet loss", func() bool {
			time.Sleep(time.Second) // virtual
			return w.series(origin)[series] == 1
		})
	})
}
