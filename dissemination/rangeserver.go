package dissemination

import (
	"bytes"
	"errors"
	"io"
	"slices"

	"grapevine/dissemination/catchup"
	"grapevine/dissemination/message"
	"grapevine/ledger"
	"grapevine/p2p/wire"
)

// onGetRange begins to answer a request. An honest peer requests the next range only after it has read the last one. Any other gets an
// empty answer, which needs no disk read.
func (sv *server) onGetRange(from wire.PeerID, m *message.GetRange) {
	interval := rangeInterval
	if m.Snapshot {
		interval = snapshotInterval
	}
	sv.rangeLimit.wait(from, interval)
	end := func() *message.Chunk {
		return &message.Chunk{RequestID: m.RequestID, Last: true, Tip: sv.peers.tipFor(from), Base: sv.cfg.Ledger.Base()}
	}
	send := func(q *answerQueue) {
		if err := q.sendRange(m); err != nil && !errors.Is(err, ledger.ErrNotFound) && !errors.Is(err, ledger.ErrClosed) {
			sv.log.Error("reading blocks to serve them", "from", m.From, "upto", m.Upto, "err", err)
		}
		q.put(end())
	}
	if !sv.laneHasRoom(from, wire.Catchup) || !sv.queueAnswer(from, wire.Catchup, maxWaitingRequests, send) {
		sv.send(from, end())
	}
}

// tipFor returns the height of the last block that a peer may have.
func (t *peerTable) tipFor(p wire.PeerID) uint64 {
	return min(t.cfg.Ledger.Tip().Height, t.admittedUntil(p))
}

// sendRange sends the chunks of an answer, and returns an error of the ledger.
func (q *answerQueue) sendRange(m *message.GetRange) error {
	first, last, open := m.From, min(m.Upto, q.peers.tipFor(q.to)), q.cfg.Ledger.OpenBlock
	if m.Snapshot || m.TxIDs {
		items := q.readItems(m, last)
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
			if _, err := io.ReadFull(item, c.Data); err != nil || !q.put(c) {
				return err
			}
		}
	}
	return nil
}

// readItems returns the page of a chain summary or the lists of transaction IDs that a peer has requested, up to a height.
func (sv *server) readItems(m *message.GetRange, last uint64) [][]byte {
	sv.disk.Lock()
	defer sv.disk.Unlock()
	switch {
	case m.Snapshot && m.Upto >= sv.cfg.Ledger.Base() && m.Upto <= last:
		return sv.readSnapshot(m)
	case m.Snapshot || m.From > last:
		return nil
	}
	lists, size := sv.readTxLists(m, last), 0
	for i, list := range lists {
		if size += len(list); size > 2*maxQueuedAnswers && i > 0 {
			return slices.Clone(lists[:i])
		}
		lists[i] = bytes.Clone(list) // frees the file that it is part of
	}
	return lists
}
