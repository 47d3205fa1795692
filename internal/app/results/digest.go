package results

import (
	"crypto/sha256"
	"encoding/binary"

	"grapevine/app"
)

// Digest returns a digest of the height, the codes and the data, which must be the same at every replica. It is 0 only for an adopted
// record. Logs may differ, and share the room of a block with the data. So the digest covers only the data that would be stored even if all
// logs had their maximum size.
func (r *Record) Digest() uint64 {
	if r.Adopted {
		return 0
	}
	h, dataBytes := sha256.New(), 0
	head := binary.BigEndian.AppendUint64(nil, r.Height)
	h.Write(head)
	for _, e := range r.entries {
		d := decoder{rest: r.raw[e.offset:]}
		d.number()
		result, _ := d.result()
		if int64(e.index)*app.MaxLog+int64(dataBytes)+app.MaxData > app.MaxBlockResults {
			result.Data = nil
		}
		if dataBytes += len(result.Data); result.Code != 0 || len(result.Data) > 0 {
			head = head[:0]
			for _, n := range [...]uint32{e.index, result.Code, uint32(len(result.Data))} {
				head = binary.BigEndian.AppendUint32(head, n)
			}
			h.Write(head)
			h.Write(result.Data)
		}
	}
	return binary.BigEndian.Uint64(h.Sum(nil)) | 1
}
