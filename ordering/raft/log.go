package raft

import (
	"encoding/binary"

	etcd "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"grapevine/block"
)

// raftLog contains what has been persisted of the Raft group. It implements the interface etcd.Storage.
type raftLog struct {
	hard    *raftpb.HardState
	base    Base
	entries []*raftpb.Entry // entries[i] has the index base.Index + 1 + i
	voters  []uint64
}

// newRaftLog returns the log of a set from its persisted state.
func newRaftLog(voters []uint64, s *State) *raftLog {
	l := &raftLog{base: s.Base, voters: voters}
	for i := range s.Entries {
		l.entries = append(l.entries, s.Entries[i].toRaft())
	}
	commit := min(max(s.Commit, s.Base.Index), l.last())
	l.hard = &raftpb.HardState{Term: new(s.Term), Vote: new(s.Vote), Commit: new(commit)}
	return l
}

func (e *Entry) toRaft() *raftpb.Entry {
	r := &raftpb.Entry{Index: new(e.Index), Term: new(e.Term)}
	if e.Header != nil {
		r.Data = e.Header.Bytes()
	}
	return r
}

// fromRaft decodes an entry. Its header has been decoded before: by this core, or by Decode.
func fromRaft(r *raftpb.Entry) Entry {
	e := Entry{Index: r.GetIndex(), Term: r.GetTerm()}
	if len(r.GetData()) > 0 {
		h, err := block.DecodeSignedHeader(r.GetData())
		if err != nil {
			panic("raft: the log has an invalid header: " + err.Error())
		}
		e.Header = &h
	}
	return e
}

func (l *raftLog) last() uint64 { return l.base.Index + uint64(len(l.entries)) }

// entry returns the entry with an index above the base.
func (l *raftLog) entry(index uint64) *raftpb.Entry { return l.entries[index-l.base.Index-1] }

// decoded returns the entries up to an index.
func (l *raftLog) decoded(last uint64) (entries []Entry) {
	for _, raw := range l.entries[:last-l.base.Index] {
		entries = append(entries, fromRaft(raw))
	}
	return entries
}

// tipAt returns the last block up to an index, and whether it ends the set.
func (l *raftLog) tipAt(index uint64) (tip block.Tip, closing bool) {
	for ; index > l.base.Index; index-- {
		if h := fromRaft(l.entry(index)).Header; h != nil {
			return h.Tip(), h.Closing
		}
	}
	return l.base.Tip, false
}

// store applies what has been persisted of a Ready.
func (l *raftLog) store(rd *etcd.Ready) {
	if !etcd.IsEmptySnap(rd.Snapshot) {
		l.base, l.entries = baseOf(rd.Snapshot), nil
	}
	if len(rd.Entries) > 0 {
		kept := rd.Entries[0].GetIndex() - l.base.Index - 1
		l.entries = append(l.entries[:kept:kept], rd.Entries...)
	}
	if !etcd.IsEmptyHardState(rd.HardState) {
		l.hard = rd.HardState
	}
}

// compact deletes the entries up to base.
func (l *raftLog) compact(base Base) {
	l.entries = append([]*raftpb.Entry(nil), l.entries[base.Index-l.base.Index:]...)
	l.base = base
}

// InitialState implements etcd.Storage.
func (l *raftLog) InitialState() (*raftpb.HardState, *raftpb.ConfState, error) {
	return l.hard, l.members(), nil
}

func (l *raftLog) members() *raftpb.ConfState {
	return raftpb.EnsureConfState(&raftpb.ConfState{Voters: l.voters})
}

// Entries implements etcd.Storage.
func (l *raftLog) Entries(from, to, maxSize uint64) ([]*raftpb.Entry, error) {
	switch {
	case from <= l.base.Index:
		return nil, etcd.ErrCompacted
	case to > l.last()+1:
		return nil, etcd.ErrUnavailable
	}
	entries, size := l.entries[from-l.base.Index-1:to-l.base.Index-1], uint64(0)
	for i, e := range entries {
		if size += entrySize(e); i > 0 && size > maxSize {
			entries = entries[:i]
			break
		}
	}
	return entries[:len(entries):len(entries)], nil
}

// Term implements etcd.Storage.
func (l *raftLog) Term(index uint64) (uint64, error) {
	switch {
	case index < l.base.Index:
		return 0, etcd.ErrCompacted
	case index > l.last():
		return 0, etcd.ErrUnavailable
	case index == l.base.Index:
		return l.base.Term, nil
	}
	return l.entry(index).GetTerm(), nil
}

// LastIndex implements etcd.Storage.
func (l *raftLog) LastIndex() (uint64, error) { return l.last(), nil }

// FirstIndex implements etcd.Storage.
func (l *raftLog) FirstIndex() (uint64, error) { return l.base.Index + 1, nil }

// Snapshot implements etcd.Storage. A snapshot is only a base: its receiver has the blocks up to the base in its ledger.
func (l *raftLog) Snapshot() (*raftpb.Snapshot, error) { return l.base.snapshot(l.members()), nil }

const tipSize = 8 + 32 + 8

func (b *Base) snapshot(members *raftpb.ConfState) *raftpb.Snapshot {
	return &raftpb.Snapshot{
		Data:     appendTip(nil, b.Tip),
		Metadata: &raftpb.SnapshotMetadata{ConfState: members, Index: new(b.Index), Term: new(b.Term)},
	}
}

func baseOf(s *raftpb.Snapshot) Base {
	return Base{Index: s.GetMetadata().GetIndex(), Term: s.GetMetadata().GetTerm(), Tip: decodeTip(s.GetData())}
}

func appendTip(b []byte, t block.Tip) []byte {
	b = binary.BigEndian.AppendUint64(b, t.Height)
	b = append(b, t.ID[:]...)
	return binary.BigEndian.AppendUint64(b, uint64(t.TimeNano))
}

// decodeTip decodes the tip at the start of b.
func decodeTip(b []byte) block.Tip {
	return block.Tip{Height: binary.BigEndian.Uint64(b), ID: block.ID(b[8:40]), TimeNano: int64(binary.BigEndian.Uint64(b[40:]))}
}
