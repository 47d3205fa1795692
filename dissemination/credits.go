package dissemination

import (
	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

const (
	// messageOverhead is the number of bytes that each message costs in addition to its content, so that empty
	// answers are not free.
	messageOverhead = 64
	// maxUnrequested is the number of bytes that a peer may send without a request.
	maxUnrequested = 64 << 10
)

// credits counts how many bytes each peer may still send in answer to requests, including message overheads. Credit
// does not expire, so that an answer is still allowed after its request has timed out.
// A negative balance counts unrequested bytes.
type credits struct{ perPeer[int] }

// grant adds credit for a request. Bytes and messages are the maximum size of the answer and its maximum number of
// messages.
func (c *credits) grant(to wire.PeerID, bytes, messages int) {
	c.update(to, func(balance *int) { *balance += bytes + messages*messageOverhead })
}

// spend deducts an answer from the peer's credit, and reports whether the answer can have been requested. The balance has
// a lower bound, so that a peer that has sent too much can soon answer requests again.
func (c *credits) spend(from wire.PeerID, bytes int) bool {
	return c.update(from, func(balance *int) { *balance = max(*balance-bytes-messageOverhead, -2*maxUnrequested) }) >= -maxUnrequested
}

// maxFetchReply returns the maximum size of the answer to a Fetch, and its maximum number of messages.
func maxFetchReply(m *message.Fetch, h *block.Header, l block.Limits) (bytes, messages int) {
	if len(m.Indexes) == 0 {
		bytes = int(h.TxCount) * len(block.ID{})
	} else {
		bytes = min(int(h.BodySize), len(m.Indexes)*l.MaxTxBytes)
	}
	// Any two consecutive messages together exceed PayloadBytes. So on average each message has at least half of it.
	return bytes, 2 + 2*bytes/message.PayloadBytes
}

// maxRangeReply returns the maximum size of the answer to a GetRange, and its maximum number of messages. The first
// block may exceed the requested size.
func maxRangeReply(m *message.GetRange, l block.Limits) (bytes, messages int) {
	if m.Snapshot {
		return maxSnapshotReply()
	}
	blocks := int(m.Upto - m.From + 1)
	bytes = max(m.MaxBytes, block.SignedHeaderSize+l.MaxBodyBytes) + blocks*block.MaxSealSize
	return bytes, 2 + blocks + bytes/message.PayloadBytes
}
