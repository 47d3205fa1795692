package raft

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"grapevine/block"
)

// Message is a message between orderers. Only cores read its content.
type Message struct {
	group     block.ID
	raft      *raftpb.Message // without From and To, which follow from the connection; nil: the message is a signature
	signature *signature
}

// signature is an orderer's signature of a block.
type signature struct {
	Lock
	signature block.Signature
	resend    bool // the sender misses signatures, and asks for the receiver's last one
	reminder  bool // the signature is the receiver's own
}

// The sizes and flags of messages: see docs/spec/ordering.md.
const (
	messageVersion = 1
	messageHead    = 1 + 32 + 1
	signatureSize  = 8 + 32 + 64 + 1
	raftHead       = 5*8 + 1 + 2

	flagResend   = 1 // see signature
	flagReminder = 2

	flagReject   = 1 // the response refuses the request
	flagTransfer = 2 // the leader asked for the election: see etcd's campaignTransfer
)

// MaxMessage is the maximum size of a message, in bytes.
const MaxMessage = 32 << 10

// maxAppendSize is the maximum size of the entries in an append. It leaves room, as the library counts the protobuf encoding of
// unsynced entries, which can be smaller than the encoding here.
const maxAppendSize = (MaxMessage - messageHead - raftHead) / 2

// transferContext is the context of vote requests after a leader's hand-over. It is defined in etcd's raft.go.
const transferContext = "CampaignTransfer"

// raftTypes are the types of Raft messages between orderers. The library has others, which are local, or which this
// package does not use. It would also accept those from peers.
var raftTypes = []raftpb.MessageType{
	1: raftpb.MsgApp, 2: raftpb.MsgAppResp,
	3: raftpb.MsgPreVote, 4: raftpb.MsgPreVoteResp, 5: raftpb.MsgVote, 6: raftpb.MsgVoteResp,
	7: raftpb.MsgHeartbeat, 8: raftpb.MsgHeartbeatResp, 9: raftpb.MsgSnap, 10: raftpb.MsgTimeoutNow,
}

// entrySize returns the size of an entry in a message.
func entrySize(e *raftpb.Entry) uint64 { return 8 + uint64(max(1, len(e.GetData()))) }

// Bytes returns the encoding.
func (m *Message) Bytes() []byte {
	b := append([]byte{messageVersion}, m.group[:]...)
	if s := m.signature; s != nil {
		b = append(b, 0)
		b = binary.BigEndian.AppendUint64(b, s.Height)
		b = append(b, s.ID[:]...)
		b = append(b, s.signature[:]...)
		return append(b, bit(s.resend, flagResend)|bit(s.reminder, flagReminder))
	}
	r := m.raft
	b = append(b, byte(slices.Index(raftTypes[1:], r.GetType())+1))
	logTerm, index := r.GetLogTerm(), r.GetIndex()
	if r.GetType() == raftpb.MsgSnap {
		logTerm, index = r.GetSnapshot().GetMetadata().GetTerm(), r.GetSnapshot().GetMetadata().GetIndex()
	}
	for _, v := range []uint64{r.GetTerm(), logTerm, index, r.GetCommit(), r.GetRejectHint()} {
		b = binary.BigEndian.AppendUint64(b, v)
	}
	b = append(b, bit(r.GetReject(), flagReject)|bit(string(r.GetContext()) == transferContext, flagTransfer))
	b = binary.BigEndian.AppendUint16(b, uint16(len(r.GetEntries())))
	for _, e := range r.GetEntries() {
		b = binary.BigEndian.AppendUint64(b, e.GetTerm())
		if len(e.GetData()) == 0 {
			b = append(b, 0)
		}
		b = append(b, e.GetData()...)
	}
	return append(b, r.GetSnapshot().GetData()...)
}

// bit returns the flag if it is set, and otherwise zero.
func bit(set bool, flag byte) byte {
	if set {
		return flag
	}
	return 0
}

// Decode decodes a message from all of b. An honest orderer sends no message that Decode refuses.
func Decode(b []byte) (*Message, error) {
	switch {
	case len(b) > MaxMessage:
		return nil, fmt.Errorf("ordering message of %d bytes: want at most %d", len(b), MaxMessage)
	case len(b) < messageHead:
		return nil, fmt.Errorf("ordering message of %d bytes: want at least %d", len(b), messageHead)
	case b[0] != messageVersion:
		return nil, fmt.Errorf("ordering message version %d: this software reads version %d", b[0], messageVersion)
	}
	m := &Message{group: block.ID(b[1:33])}
	kind, rest := int(b[33]), b[messageHead:]
	var err error
	switch {
	case kind == 0:
		m.signature, err = decodeSignature(rest)
	case kind < len(raftTypes):
		m.raft, err = decodeRaft(raftTypes[kind], rest)
	default:
		err = fmt.Errorf("type %d is unknown", kind)
	}
	if err != nil {
		return nil, fmt.Errorf("ordering message: %w", err)
	}
	return m, nil
}

func decodeSignature(b []byte) (*signature, error) {
	if len(b) != signatureSize || b[signatureSize-1] > flagReminder {
		return nil, errors.New("malformed signature")
	}
	return &signature{
		Lock:      Lock{Height: binary.BigEndian.Uint64(b), ID: block.ID(b[8:40])},
		signature: block.Signature(b[40:104]),
		resend:    b[104] == flagResend,
		reminder:  b[104] == flagReminder,
	}, nil
}

func decodeRaft(kind raftpb.MessageType, b []byte) (*raftpb.Message, error) {
	if len(b) < raftHead {
		return nil, fmt.Errorf("%d bytes of a Raft message: want at least %d", len(b), raftHead)
	}
	number := func(i int) *uint64 { return new(binary.BigEndian.Uint64(b[8*i:])) }
	flags, count := b[40], int(binary.BigEndian.Uint16(b[41:]))
	if flags > flagReject|flagTransfer {
		return nil, fmt.Errorf("flags %#x", flags)
	}
	r := &raftpb.Message{Type: kind.Enum(), Term: number(0), LogTerm: number(1), Index: number(2), Commit: number(3), RejectHint: number(4)}
	r.Reject = new(flags&flagReject != 0)
	if flags&flagTransfer != 0 {
		r.Context = []byte(transferContext)
	}
	b = b[raftHead:]
	switch {
	case kind == raftpb.MsgSnap && count == 0 && len(b) == tipSize:
		base := Base{Index: r.GetIndex(), Term: r.GetLogTerm(), Tip: decodeTip(b)}
		r.Snapshot, r.Index, r.LogTerm = base.snapshot(nil), nil, nil
		return r, nil
	case kind == raftpb.MsgSnap, kind != raftpb.MsgApp && count > 0:
		return nil, fmt.Errorf("%s with %d entries and %d bytes", kind, count, len(b))
	}
	return r, decodeEntries(r, count, b)
}

// decodeEntries decodes the entries of an append. They must be consecutive in the log, and their blocks in the chain.
func decodeEntries(r *raftpb.Message, count int, b []byte) error {
	term, parent := r.GetLogTerm(), (*block.Header)(nil)
	for i := range count {
		if len(b) < 9 {
			return fmt.Errorf("%d bytes after %d of %d entries", len(b), i, count)
		}
		e := Entry{Index: r.GetIndex() + uint64(i) + 1, Term: binary.BigEndian.Uint64(b)}
		if e.Term < term || e.Term > r.GetTerm() {
			return fmt.Errorf("an entry of term %d, after one of %d, in a message of term %d", e.Term, term, r.GetTerm())
		}
		term, b = e.Term, b[8:]
		if b[0] == 0 {
			b = b[1:]
		} else {
			h, rest, err := block.DecodeSignedHeaderPrefix(b)
			if err == nil && parent != nil {
				err = h.CheckParent(parent.Tip())
			}
			if err != nil {
				return err
			}
			b, parent, e.Header = rest, &h.Header, &h
		}
		r.Entries = append(r.Entries, e.toRaft())
	}
	if len(b) > 0 {
		return fmt.Errorf("%d bytes follow the entries", len(b))
	}
	return nil
}
