package results

import (
	"crypto/sha256"
	"encoding/binary"
	"iter"

	"grapevine/app"
)

// Deterministic yields the codes and the data, which must be the same at every replica, by ascending index. It skips the
// transactions that have neither. The data must not be modified.
//
// Logs may differ, and share the room of a block with the data. So it yields only the data that would be stored even if all
// logs had their maximum size.
func (r *Record) Deterministic() iter.Seq2[uint32, app.Result] {
	return func(yield func(uint32, app.Result) bool) {
		var dataBytes int64
		for _, e := range r.entries {
			d := decoder{rest: r.raw[e.offset:]}
			d.number()
			stored, _ := d.result()

			result := app.Result{Code: stored.Code}
			if hasRoom := int64(e.index)*app.MaxLog+dataBytes+app.MaxData <= app.MaxBlockResults; hasRoom {
				result.Data = stored.Data
			}
			dataBytes += int64(len(result.Data))

			isEmpty := result.Code == 0 && len(result.Data) == 0
			if !isEmpty && !yield(e.index, result) {
				return
			}
		}
	}
}

// Digest returns a digest of the height and of what Deterministic yields. It is 0 only for an adopted record.
func (r *Record) Digest() uint64 {
	if r.Adopted {
		return 0
	}

	h := sha256.New()
	head := binary.BigEndian.AppendUint64(nil, r.Height)
	h.Write(head)
	for index, result := range r.Deterministic() {
		head = head[:0]
		for _, n := range [...]uint32{index, result.Code, uint32(len(result.Data))} {
			head = binary.BigEndian.AppendUint32(head, n)
		}
		h.Write(head)
		h.Write(result.Data)
	}
	return binary.BigEndian.Uint64(h.Sum(nil)) | 1
}
