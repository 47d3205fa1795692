package mempool

import (
	"os"
	"slices"
)

// Releases up to 0.8.0 have written the whole backlog into one segment at each start. Its space would be free only after its last
// transaction, so the ledger would need as much again. If the disk lacks that room, a start splits such a segment, from its end: it copies
// the last records to a new segment, and then truncates the old one. After a crash in between, the next start reads duplicates. With
// enough room the segment stays whole, since a backup may be reading it.

// splitLargeSegments splits the segments that have more than twice the usual size, if room on the disk is scarce. It updates the places of the pending records,
// which are in the journal's order. It only logs an error, since the journal works with large segments too.
func (j *journal) splitLargeSegments(pending []storedRecord, room int64) {
	for _, r := range pending {
		room -= copiesOnDisk * int64(r.tx.Size())
	}
	if room >= 0 {
		return
	}

	for len(pending) > 0 {
		s := pending[0].segment
		end := slices.IndexFunc(pending, func(r storedRecord) bool { return r.segment != s })
		if end < 0 {
			end = len(pending)
		}

		if err := j.split(s, pending[:end]); err != nil {
			j.log.Warn("journal segment not split, so its space is freed later", "path", j.path(s.number), "err", err)
			return
		}
		pending = pending[end:]
	}
}

// split moves the last pending records of a segment to new segments, until it is no longer large.
func (j *journal) split(s *segment, records []storedRecord) error {
	for s.size > 2*j.segmentBytes {
		first := cutBefore(records, s.size-j.segmentBytes)
		if first == 0 {
			return nil
		}

		moved := records[first:]
		if err := j.copyToNewSegment(moved); err != nil {
			return err
		}
		if err := j.truncate(s, moved[0].offset, func(*os.File) error { return nil }); err != nil {
			return err
		}
		records = records[:first]
	}
	return nil
}

// cutBefore returns the index of the last record that begins at an offset or earlier, and before which the records can be divided.
// Those with the same time have to stay together, since only their place in the journal has their order. Zero means that there is none.
func cutBefore(records []storedRecord, offset int64) int {
	firstAt := map[int64]int{} // the index of the first record with each time
	for i, r := range slices.Backward(records) {
		firstAt[r.at.UnixNano()] = i
	}

	cut := len(records)
	for i, r := range slices.Backward(records) {
		cut = min(cut, firstAt[r.at.UnixNano()])
		if cut == i && r.offset <= offset {
			return i
		}
	}
	return 0
}

// copyToNewSegment writes records to a new segment, and assigns them to it.
func (j *journal) copyToNewSegment(records []storedRecord) error {
	copies := make([]record, len(records))
	for i, r := range records {
		copies[i] = r.record
	}

	file, s, err := j.create(j.nextNumber(), copies)
	if err != nil {
		return err
	}
	j.segments = append(j.segments, s)
	for i := range records {
		records[i].segment = s
	}
	return file.Close()
}
