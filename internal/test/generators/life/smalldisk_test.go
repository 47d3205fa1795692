package life

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/internal/files/homefile"
	"grapevine/internal/test/generators/explore"
)

// Some lives with outages give a peer a small disk, offer it more transactions than that holds, and restart it.

const (
	smallDiskAction    = "move to a small disk"
	floodAction        = "offer more than a disk holds"
	restartSmallAction = "restart on a small disk"
	refusedForDisk     = "floods that a small disk has cut short"
)

var smallDiskActions = []action{
	{smallDiskAction, 0, (*network).shrinkDisk},
	{floodAction, 0, (*network).flood},
	{restartSmallAction, 0, (*network).restartOnSmallDisk},
}

// A small disk has a few MiB more than a peer leaves to its ledger, and a flood exceeds the largest of them.
const (
	smallDiskBase = 16 << 20
	floodBytes    = smallDiskBase + 8<<20
	floodPayload  = 60_000
)

// addSmallDisk adds the steps of a small disk to half of the lives.
func addSmallDisk(seed uint64, steps []step) []step {
	if seed%20 < 10 {
		return steps
	}

	rng := rand.New(rand.NewPCG(seed, 4))
	peer := rng.IntN(60)
	outage := choose(rng, isolateAction, isolateAction, stopOrdererAction)
	plot := []string{smallDiskAction, outage, floodAction, restartSmallAction, floodAction, restartSmallAction}

	at := 0
	for _, name := range plot[:len(plot)-2*rng.IntN(2)] {
		at += rng.IntN(len(steps) - at + 1)
		steps = slices.Insert(steps, at, step{Action: name, Peer: peer, Arg: rng.IntN(720), Millis: rng.IntN(6000)})
		at++
	}
	return steps
}

// shrinkDisk leaves a peer little room above its ledger's reserve, for the rest of its life.
func (w *network) shrinkDisk(s step) bool {
	home := w.selected(s).home.dir
	room := smallDiskBase + variant[int64](s.Arg, 1<<20, 2<<20, 6<<20)
	w.smallDisks.Store(home, journalBytes(home)+room)
	return true
}

// roomOnSmallDisk returns the free bytes above the ledger's reserve, and false if the home is not on a small disk.
func (w *network) roomOnSmallDisk(home string) (room int64, isSmall bool) {
	size, isSmall := w.smallDisks.Load(home)
	if !isSmall {
		return 0, false
	}
	return size.(int64) - journalBytes(home), true
}

func journalBytes(home string) int64 { return int64(bytesBelow(filepath.Join(home, homefile.Journal))) }

// flood submits large transactions to a peer until it has refused them for a while.
func (w *network) flood(s step) bool {
	p := w.selected(s)
	if _, isSmall := w.roomOnSmallDisk(p.home.dir); !isSmall || !p.runs() {
		return false
	}

	const perRequest = 10
	size := min(floodPayload, p.rules().Limits.MaxTxBytes-block.TxOverhead)
	start := p.height()
	for offered, refusals := 0, 0; offered < floodBytes/floodPayload && p.height() < start+10; {
		var txs []*block.Tx
		for range perRequest {
			txs = append(txs, w.clients.sign(clientKey, p.height()+w.setup.Lifetime, size))
		}
		if w.clients.submit(w.t.Context(), p, txs...) {
			offered += perRequest
			w.checkReserve(p)
			continue
		}

		refusals++
		if refusals == 10 {
			explore.Count(refusedForDisk, 1)
			break
		}
		w.pass(2 * time.Second) // a peer first has to notice the outage
	}
	return true
}

func (w *network) checkReserve(p *peer) {
	if room, _ := w.roomOnSmallDisk(p.home.dir); room < 0 {
		w.fail("the journal takes the ledger's reserve", "%v has taken %d bytes of it", p, -room)
	}
}

// restartOnSmallDisk restarts a peer, whose start must not need more space than its disk has.
func (w *network) restartOnSmallDisk(s step) bool {
	p := w.selected(s)
	if _, isSmall := w.roomOnSmallDisk(p.home.dir); !isSmall || !p.runs() {
		return false
	}
	variant(s.Arg, p.stop, p.kill)()
	room, _ := w.roomOnSmallDisk(p.home.dir)
	before := w.journalFiles(p)

	p.start()
	var written int64
	for name, size := range w.journalFiles(p) {
		written += max(size-before[name], 0)
	}
	if written > room {
		w.fail("a start needs more space than the disk has", "%v has written %d bytes, and had room for %d", p, written, room)
	}
	return true
}

// journalFiles returns the size of each file in a peer's journal.
func (w *network) journalFiles(p *peer) map[string]int64 {
	entries, err := os.ReadDir(filepath.Join(p.home.dir, homefile.Journal))
	w.must(err)

	sizes := map[string]int64{}
	for _, e := range entries {
		if info, err := e.Info(); err == nil { // otherwise the peer has just deleted it
			sizes[e.Name()] = info.Size()
		}
	}
	return sizes
}
