package abci

import (
	"strings"

	"google.golang.org/protobuf/encoding/protowire"

	"grapevine/app"
)

// Details is the decoded app.Result.Details or app.Outcome.Details. docs/spec/abci.md has the encoding.
type Details struct {
	Codespace, Info    string
	GasWanted, GasUsed int64
	Events             []Event
	// Of a query:
	Index, Height int64
	Key           []byte
	Proof         []ProofOp
	// Incomplete means that the events, the key or the proof exceed their limit, and are omitted.
	Incomplete bool
}

// Event is an event of a transaction or a block. This type and the next two have the JSON form of CometBFT's RPC.
type Event struct {
	Type       string      `json:"type"`
	Attributes []Attribute `json:"attributes"`
}

// Attribute is a part of an event.
type Attribute struct {
	Key   string `json:"key"`
	Value string `json:"value"`
	Index bool   `json:"index"`
}

// ProofOp is a step of a query's proof.
type ProofOp struct {
	Type string `json:"type"`
	Key  []byte `json:"key"`
	Data []byte `json:"data"`
}

// The fields of details. Those of the first line have the same numbers in the results of CheckTx and of a transaction.
const (
	detailInfo, detailGasWanted, detailGasUsed, detailEvent, detailCodespace = 4, 5, 6, 7, 8
	detailIndex, detailKey, detailProof, detailHeight                        = 9, 10, 11, 12
	detailIncomplete                                                         = 1001 // also what abridger leaves of a field

	answerInfo, answerIndex, answerKey, answerProof, answerHeight, answerCodespace = 4, 5, 6, 8, 9, 10 // in the response to Query
)

// The limits of details, in bytes. With the fields that are always kept, those of a block stay within results.MaxBlockDetails.
const (
	maxCodespace   = 64
	maxEvents      = 1 << 20  // of a transaction, or of a block itself
	maxBlockEvents = 16 << 20 // of a block and its transactions together
	maxCheckEvents = 4 << 10  // small, since the results of a whole submission are in memory at once
)

// txDetails returns the details of a well-formed result of CheckTx or of a transaction. Its info and events take from room.
func txDetails(m message, room *int) (d message) {
	var wanted, used, codespace, info field
	m.each(func(f field) error {
		switch f.id {
		case detailGasWanted:
			wanted = f
		case detailGasUsed:
			used = f
		case detailCodespace:
			codespace = f
		case detailInfo:
			info = f
		}
		return nil
	})
	d = d.optional(detailGasWanted, wanted, 0).optional(detailGasUsed, used, 0).optional(detailCodespace, codespace, maxCodespace)
	size := len(d)
	d = d.optional(detailInfo, info, min(app.MaxLog, *room))
	*room = max(*room-(len(d)-size), 0)
	return appendEvents(d, m, detailEvent, room)
}

// optional appends the value of a field, cut at a limit, unless it is zero or empty.
func (m message) optional(id protowire.Number, f field, limit int) message {
	if b := f.bytes[:min(len(f.bytes), limit)]; len(b) > 0 {
		return m.bytes(id, b)
	}
	if f.number != 0 {
		return m.number(id, f.number)
	}
	return m
}

// appendEvents appends to details all events that a message has in a field, if they fit into room. Otherwise it appends none, since a
// client would take a part for the whole.
func appendEvents(d, m message, id protowire.Number, room *int) message {
	size, lost := 0, false
	m.each(func(f field) error {
		if lost = lost || f.id == detailIncomplete; f.id == id {
			size += protowire.SizeTag(detailEvent) + protowire.SizeBytes(len(f.bytes))
		}
		return nil
	})
	if lost || size > min(maxEvents, *room) {
		return d.number(detailIncomplete, 1)
	}
	*room -= size
	m.each(func(f field) error {
		if f.id == id {
			d = d.bytes(detailEvent, f.bytes)
		}
		return nil
	})
	return d
}

// answerDetails returns the details of a well-formed response to Query.
func answerDetails(m message) (d message) {
	get := func(id protowire.Number) field { f, _ := lastField(m, id); return f }
	d = d.optional(detailInfo, get(answerInfo), app.MaxLog).optional(detailCodespace, get(answerCodespace), maxCodespace).
		optional(detailIndex, get(answerIndex), 0).optional(detailHeight, get(answerHeight), 0)
	key, proof := get(answerKey), get(answerProof)
	if max(len(key.bytes), len(proof.bytes)) > app.MaxAnswer {
		return d.number(detailIncomplete, 1)
	}
	return d.optional(detailKey, key, app.MaxAnswer).optional(detailProof, proof, app.MaxAnswer)
}

// CodespaceDetails returns details that have only a codespace.
func CodespaceDetails(codespace string) []byte { return message{}.text(detailCodespace, codespace) }

// DecodeDetails decodes details, of which it keeps references. It ignores what is malformed.
func DecodeDetails(raw []byte) (d Details) {
	message(raw).each(func(f field) error {
		switch f.id {
		case detailInfo:
			d.Info = validText(f)
		case detailGasWanted:
			d.GasWanted = int64(f.number)
		case detailGasUsed:
			d.GasUsed = int64(f.number)
		case detailEvent:
			d.Events = append(d.Events, decodeEvent(f.bytes))
		case detailCodespace:
			d.Codespace = validText(f)
		case detailIndex:
			d.Index = int64(f.number)
		case detailKey:
			d.Key = f.bytes
		case detailProof:
			eachTriple(f.bytes, 1, func(kind, key, data field) {
				d.Proof = append(d.Proof, ProofOp{validText(kind), key.bytes, data.bytes})
			})
		case detailHeight:
			d.Height = int64(f.number)
		case detailIncomplete:
			d.Incomplete = true
		}
		return nil
	})
	return d
}

func decodeEvent(m message) Event {
	const eventType, eventAttribute = 1, 2
	kind, _ := lastField(m, eventType)
	e := Event{validText(kind), []Attribute{}}
	eachTriple(m, eventAttribute, func(key, value, index field) {
		e.Attributes = append(e.Attributes, Attribute{validText(key), validText(value), index.number != 0})
	})
	return e
}

// eachTriple calls visit with the fields 1 to 3 of each message in a repeated field.
func eachTriple(m message, id protowire.Number, visit func(first, second, third field)) {
	m.each(func(f field) error {
		if f.id == id {
			get := func(id protowire.Number) field { part, _ := lastField(f.bytes, id); return part }
			visit(get(1), get(2), get(3))
		}
		return nil
	})
}

func validText(f field) string { return strings.ToValidUTF8(string(f.bytes), "?") }
