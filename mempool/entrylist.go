package mempool

// entryList is a doubly linked list of entries. The links are in the entries, so that a list takes no memory of its own.
type entryList struct {
	kind        listKind
	first, last *entry
	count       int
}

// listKind tells which of an entry's links a list uses. So an entry can be in one list of each kind.
type listKind uint8

const (
	arrivalList listKind = iota // txTable.arrival
	senderList                  // sender.available
	ownList                     // sender.own
	listKinds
)

// links are the neighbours of an entry in a list; nil at the ends.
type links struct{ next, previous *entry }

// next returns the entry after e, or nil.
func (l *entryList) next(e *entry) *entry { return e.links[l.kind].next }

// previous returns the entry before e, or nil.
func (l *entryList) previous(e *entry) *entry { return e.links[l.kind].previous }

// has reports whether an entry is in the list. It must be in no other list of this kind.
func (l *entryList) has(e *entry) bool { return l.first == e || l.previous(e) != nil }

// append adds an entry at the end.
func (l *entryList) append(e *entry) {
	e.links[l.kind] = links{previous: l.last}
	if l.last == nil {
		l.first = e
	} else {
		l.last.links[l.kind].next = e
	}
	l.last = e
	l.count++
}

// remove removes an entry, which must be in the list.
func (l *entryList) remove(e *entry) {
	at := e.links[l.kind]
	if at.previous == nil {
		l.first = at.next
	} else {
		at.previous.links[l.kind].next = at.next
	}
	if at.next == nil {
		l.last = at.previous
	} else {
		at.next.links[l.kind].previous = at.previous
	}
	e.links[l.kind] = links{}
	l.count--
}
