package node_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/internal/files/homefile"
)

// Under a load with overlapping heights, the rules change, and within the next 400 ms one orderer or all of them are cut off and stopped.
// All ledgers must agree, have each transaction once, and show no equivocation.
func TestSoakOverlapSurvivesCrashesDuringChanges(t *testing.T) {
	for seed := range uint64(4) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { crashDuringChanges(t, rand.New(rand.NewPCG(seed, 1))) })
		})
	}
}

func crashDuringChanges(t *testing.T, r *rand.Rand) {
	const client, interval = 5, 40 * time.Millisecond
	w := newOperated(t, "bft", 6, 4, true)
	defer w.stop()
	w.latency.Store(int64(40 * time.Millisecond))
	w.commit(client, w.tx("the first"), time.Minute)
	load, spare := w.loadAt(client), 4
	for step := range 5 {
		load.run(time.Second, interval, 100)
		victims, before := []int{w.producer()}, slices.Clone(w.set)
		var change *block.Tx
		switch r.IntN(3) {
		case 0:
			next, i := slices.Clone(w.set), r.IntN(4)
			next[i], spare = spare, next[i]
			change = w.changeTo(next)
		case 1:
			change = w.change(w.number, chain.Step{Action: chain.SetMaxBlockTxs, Value: uint64(11_000 + 2_000*step)})
			w.number++
		default:
			change = w.change(w.number, chain.Step{Action: chain.AddMember, Key: sig.NewKey([32]byte{77, byte(step)}).Public()})
			w.number++
		}
		w.submit(client, change)
		load.all = append(load.all, change)
		load.run(time.Duration(r.IntN(400))*time.Millisecond, interval/2, 100)
		var lost []string
		switch r.IntN(5) {
		case 0:
			victims = before
		case 1:
			victims = []int{before[r.IntN(4)]}
		case 2:
			lost = []string{homefile.VoteLog}
		}
		w.disconnect(victims...)
		for _, i := range victims {
			w.down(i, lost...)
		}
		during := load.run(4*time.Second, 2*interval, 100)
		if len(victims) == 1 && during.blocks < 4 {
			t.Errorf("three orderers have made %d blocks in 4 s", during.blocks)
		}
		w.partition.Store(nil)
		for _, i := range victims {
			w.up(i, false)
		}
		w.waitFor(time.Minute, "all is committed", func() bool { time.Sleep(time.Second); return w.committedEverywhere(load.all) })
		w.awaitReady()
		time.Sleep(5 * time.Second)
		for _, i := range w.set {
			if s := w.nodes[i].ReplicaStatus().BFT; s != nil && len(s.Equivocations) > 0 {
				t.Errorf("node %d reports %v", i, s.Equivocations)
			}
		}
	}
}
