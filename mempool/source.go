package mempool

import (
	"container/list"

	"grapevine/internal/machine/memory"
)

// source is a source of transactions: a neighbour, all clients of this node, or the common source. Selection is fair among the sources, and
// among the senders of each source. So an attacker with many keys gets no larger share of a block than one neighbour.
type source struct {
	name        string        // the neighbour, or commonSource; empty for the clients of this node
	entries     int           // number of entries from this source
	bytes       int           // total size of the transactions in these entries
	turns       int           // sum of the runs of the senders in ring
	ring        list.List     // round-robin over the senders (*sender) with available entries; the next one is first
	ringElement *list.Element // element of txTable.ring; nil: the ring is empty
	watched     watchTurn     // its last turn in Watch
}

// Honest neighbours pass on what any member has given them. If such second-hand transactions counted for those neighbours, one member
// could take the shares of all. So they count for the common source, unless the neighbour has fewer than ownPlaces transactions
// of the usual size in the pool. These few places let a transaction pass a flood that has filled the common share.
const (
	commonSource = "*" // no peer has this ID
	ownPlaces    = 8
)

// sourceFor returns the name of the source for the next transaction of a neighbour.
func (s *txTable) sourceFor(from string, secondHand bool) string {
	if src := s.sources[from]; secondHand && src != nil && (src.entries >= ownPlaces || src.bytes >= ownPlaces*usualBytes) {
		return commonSource
	}
	return from
}

// exceedsShare reports whether another transaction of the given size would exceed a source's share of the pool. The share
// is as large as the free space (a dynamic threshold: Choudhury and Hahne, "Dynamic Queue Length Thresholds for
// Shared-Memory Packet Switches", 1998). So if n sources send as many transactions as they can, each takes up one of n +
// 1 equal shares. The last share stays free for new neighbours and for this node's clients, to which no share applies.
func (s *txTable) exceedsShare(from string, size int) bool {
	src := s.sources[from]
	if src == nil || from == "" {
		return false
	}
	withSourceTwice := memory.Pool{Txs: len(s.entries) + src.entries, Bytes: s.bytes + src.bytes}
	return !s.holds(withSourceTwice.With(size))
}

// addToSource counts an entry for a source.
func (s *txTable) addToSource(e *entry, name string) {
	if e.source = s.sources[name]; e.source == nil {
		e.source = &source{name: name}
		s.sources[name] = e.source
	}
	e.source.entries++
	e.source.bytes += e.tx.Size()
}

// removeFromSource undoes addToSource.
func (s *txTable) removeFromSource(e *entry) {
	e.source.entries--
	if e.source.bytes -= e.tx.Size(); e.source.entries == 0 {
		delete(s.sources, e.source.name)
	}
}

// adopt is called when a source delivers an entry again. The entry moves there if that source has room, and other senders take fewer turns
// there than at present. So does its sender's turn. Otherwise whoever passes transactions on first could put them behind a flood, in
// any order.
func (s *txTable) adopt(e *entry, name string, isRouted bool) {
	if !e.isAvailable() || name == commonSource {
		return
	}
	snd := e.sender
	others := snd.turnsOfOthers(s.sources[name])
	isSlower := func(src *source) bool { return src.name == commonSource || snd.turnsOfOthers(src) > others }
	if e.source.name != name {
		if !isSlower(e.source) && !isSlower(snd.source) || s.exceedsShare(name, e.tx.Size()) {
			return
		}
		if e.source == snd.source {
			snd.fromSource--
		}
		s.removeFromSource(e)
		s.addToSource(e, name)
		e.isRouted = isRouted
		s.addTurn(e)
	}
	if snd.fromSource == 0 || isSlower(snd.source) {
		s.recountTurns(snd, e.source)
	}
}

// turnsOfOthers returns how many turns the other senders of a source take between two runs of this one. The source may be nil.
func (snd *sender) turnsOfOthers(src *source) int {
	switch src {
	case nil:
		return 0
	case snd.source:
		return src.turns - snd.run
	}
	return src.turns
}

// recountTurns moves a sender to a source, or to none, and calls addTurn for its entries.
func (s *txTable) recountTurns(snd *sender, to *source) {
	s.moveSender(snd, to)
	snd.fromSource = 0
	for e := snd.available.first; e != nil; e = snd.available.next(e) {
		s.addTurn(e)
	}
}

// addTurn is called when an available entry has joined its source. A sender has its turns in the ring of a source that has one of its
// available entries, and in that of the common source only if no other has.
func (s *txTable) addTurn(e *entry) {
	switch snd := e.sender; {
	case snd.source == e.source:
		snd.fromSource++
	case snd.source == nil || snd.source.name == commonSource:
		s.moveSender(snd, e.source)
		snd.fromSource = 1
	}
	e.sender.updateRun()
}

// removeTurn is called when an entry is no longer available.
func (s *txTable) removeTurn(e *entry) {
	if snd := e.sender; e.source == snd.source {
		if snd.fromSource--; snd.fromSource == 0 {
			s.recountTurns(snd, nil)
		}
	}
	e.sender.updateRun()
}

// moveSender moves a sender to the end of a source's ring, or to none.
func (s *txTable) moveSender(snd *sender, to *source) {
	if from := snd.source; from != nil {
		from.turns, snd.run = from.turns-snd.run, 0
		if from.ring.Remove(snd.ringElement); from.ring.Len() == 0 {
			s.ring.Remove(from.ringElement)
			from.ringElement = nil
		}
	}
	if snd.source, snd.ringElement = to, nil; to == nil {
		return
	}
	if snd.ringElement = to.ring.PushBack(snd); to.ringElement == nil {
		to.ringElement = s.ring.PushBack(to)
	}
}

// maxRun is the maximum number of a sender's consecutive turns: the transactions in a relay's window.
const maxRun = 64

// updateRun sets how many consecutive turns of its source a sender has. A relay carries the senders of several members, and limits the
// transactions of each member. So there a sender has a turn for each transaction, and a member gains nothing by using many keys.
func (snd *sender) updateRun() {
	if src, run := snd.source, 1; src != nil {
		if snd.available.first.isRouted {
			run = min(snd.fromSource, maxRun)
		}
		src.turns, snd.run = src.turns-snd.run+run, run
	}
}

// moveToBack counts a turn. It moves the source to the end of the ring of sources, and a sender whose run is over to the end of its source's.
func (s *txTable) moveToBack(snd *sender) {
	if snd.ringElement == nil {
		return
	}
	s.ring.MoveToBack(snd.source.ringElement)
	if snd.turns++; snd.turns >= snd.run {
		snd.turns = 0
		snd.source.ring.MoveToBack(snd.ringElement)
	}
}
