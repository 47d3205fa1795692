package dissemination

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	"grapevine/dissemination/catchup"
	"grapevine/dissemination/message"
	"grapevine/ledger"
	"grapevine/p2p/wire"
)

// maxQueuedRange is how far the reading of a range is ahead of its lane, in bytes.
const maxQueuedRange = 256 << 10

// rangeServer answers each neighbour's GetRange in a goroutine of its own, which reads the blocks from the ledger as the neighbour's lane
// drains. So a slow reader takes little memory, and delays only itself. The goroutine that reads the lane must not wait for that, since
// two peers may fetch ranges from each other.
type rangeServer struct {
	requests sync.Map   // the *message.GetRange that is being answered, by wire.PeerID
	disk     sync.Mutex // held while a snapshot or transaction IDs are read, which takes several times their size
}

// onGetRange begins to answer a request. An honest peer requests the next range only after it has read the last one. Any other gets an
// empty answer, which needs no disk read.
func (d *Driver) onGetRange(from wire.PeerID, m *message.GetRange) {
	interval := rangeInterval
	if m.Snapshot {
		interval = snapshotInterval
	}
	d.rangeLimit.wait(from, interval)
	if _, isBusy := d.ranges.requests.Load(from); isBusy || d.cfg.Host.Queued(from, wire.Catchup) > maxQueuedRange {
		d.endRange(from, m)
		return
	}
	d.ranges.requests.Store(from, m)
	go func() {
		if err := d.sendRange(from, m); err != nil && !errors.Is(err, ledger.ErrNotFound) && !errors.Is(err, ledger.ErrClosed) {
			d.log.Error("reading blocks to serve them", "from", m.From, "upto", m.Upto, "err", err)
		}
		if d.ranges.requests.CompareAndDelete(from, m) { // otherwise the connection has ended
			d.endRange(from, m)
		}
	}()
}

func (d *Driver) endRange(to wire.PeerID, m *message.GetRange) {
	d.send(to, &message.Chunk{RequestID: m.RequestID, Last: true, Tip: d.tipFor(to), Base: d.cfg.Ledger.Base()})
}

// tipFor returns the height of the last block that a peer may have.
func (d *Driver) tipFor(p wire.PeerID) uint64 {
	return min(d.cfg.Ledger.Tip().Height, d.admittedUntil(p))
}

// sendRange sends the chunks of an answer, and returns an error of the ledger.
func (d *Driver) sendRange(to wire.PeerID, m *message.GetRange) error {
	first, last, open := m.From, min(m.Upto, d.tipFor(to)), d.cfg.Ledger.OpenBlock
	if m.Snapshot || m.TxIDs {
		items := d.readItems(m, last)
		if m.Snapshot { // the answer is like a range with one block
			first = m.Upto
		}
		last = first + uint64(len(items)) - 1
		open = func(height uint64) (io.Reader, int, error) {
			return bytes.NewReader(items[height-first]), len(items[height-first]), nil
		}
	}
	for height, room := first, min(m.MaxBytes, catchup.MaxBytes); height <= last; height++ {
		item, size, err := open(height)
		if room -= size; err != nil || room < 0 && height > first {
			return err
		}
		for offset := 0; offset < size; offset += message.PayloadBytes {
			c := &message.Chunk{RequestID: m.RequestID, Height: height, Offset: offset, Length: min(message.PayloadBytes, size-offset), Size: size}
			c.Data = make([]byte, c.Length)
			if _, err := io.ReadFull(item, c.Data); err != nil || !d.awaitLane(to, m) || !d.send(to, c) {
				return err
			}
		}
	}
	return nil
}

// readItems returns the page of a snapshot or the lists of transaction IDs that a peer has requested, up to a height.
func (d *Driver) readItems(m *message.GetRange, last uint64) [][]byte {
	d.ranges.disk.Lock()
	defer d.ranges.disk.Unlock()
	switch {
	case m.Snapshot && m.Upto >= d.cfg.Ledger.Base() && m.Upto <= last:
		return d.readSnapshot(m)
	case m.Snapshot || m.From > last:
		return nil
	}
	lists, size := d.readTxLists(m, last), 0
	for i, list := range lists {
		if size += len(list); size > 2*maxQueuedRange && i > 0 {
			return slices.Clone(lists[:i])
		}
		lists[i] = bytes.Clone(list) // frees the file that it is part of
	}
	return lists
}

// awaitLane waits until a neighbour's lane has room for a chunk, and reports whether the request is still to be answered. The host
// disconnects a neighbour that stops reading.
func (d *Driver) awaitLane(to wire.PeerID, m *message.GetRange) bool {
	for pause := time.Millisecond; ; pause = min(2*pause, rangeInterval) {
		if current, _ := d.ranges.requests.Load(to); current != m || d.cfg.Host.Queued(to, wire.Catchup) <= maxQueuedRange {
			return current == m
		}
		select {
		case <-time.After(pause):
		case <-d.done:
			return false
		}
	}
}
