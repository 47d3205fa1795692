package abci

import (
	"strings"

	"google.golang.org/protobuf/encoding/protowire"

	"grapevine/app"
	"grapevine/internal/app/abci/abcipb"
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

// The limits of details, in bytes. With the fields that are always kept, those of a block stay within results.MaxBlockDetails.
const (
	maxCodespace   = 64
	maxEvents      = 1 << 20  // of a transaction, or of a block itself
	maxBlockEvents = 16 << 20 // of a block and its transactions together
	maxCheckEvents = 4 << 10  // small, since the results of a whole submission are in memory at once
)

// eventList is the events of a transaction or a block, still encoded.
type eventList struct {
	parent  message          // well-formed
	field   protowire.Number // of the events in parent
	dropped bool             // abridger has removed them from parent
}

// txDetails returns the details of a result. The size of its info and events is subtracted from room.
func txDetails(r *abcipb.TxResult, events eventList, room *int) message {
	// These fields are kept even if there is no room.
	details := encode(&abcipb.Details{
		GasWanted: r.GasWanted,
		GasUsed:   r.GasUsed,
		Codespace: truncate(r.Codespace, maxCodespace),
	})

	if text := truncate(r.Info, min(app.MaxLog, *room)); text != "" {
		encoded := encode(&abcipb.Details{Info: text})
		details = append(details, encoded...)
		*room = max(*room-len(encoded), 0)
	}

	return appendEvents(details, events, room)
}

// appendEvents appends all events to details if they fit into room, and subtracts their size from it. Otherwise it
// appends none, since a client would take a part for the whole.
func appendEvents(details message, events eventList, room *int) message {
	size := 0
	for event := range elements(events.parent, events.field) {
		size += fieldSize(detailEventsField, event)
	}
	if events.dropped || size > min(maxEvents, *room) {
		return markIncomplete(details)
	}

	*room -= size
	for event := range elements(events.parent, events.field) {
		details = appendField(details, detailEventsField, event)
	}
	return details
}

// markIncomplete sets the field incomplete, which has the same number in all messages that have it.
func markIncomplete(m message) message { return appendEncoded(m, &abcipb.Details{Incomplete: true}) }

// answerDetails returns the details of a response to Query.
func answerDetails(r *abcipb.QueryResponse) message {
	details := encode(&abcipb.Details{
		Info:      truncate(r.Info, app.MaxLog),
		Codespace: truncate(r.Codespace, maxCodespace),
		Index:     r.Index,
		Height:    r.Height,
	})
	if len(r.Key) > app.MaxAnswer || len(r.Proof) > app.MaxAnswer {
		return markIncomplete(details)
	}
	return appendEncoded(details, &abcipb.Details{Key: r.Key, Proof: r.Proof})
}

// CodespaceDetails returns details that have only a codespace.
func CodespaceDetails(codespace string) []byte { return encode(&abcipb.Details{Codespace: codespace}) }

// DecodeDetails decodes details. Events and proofs are kept unchecked, so it ignores what is malformed.
func DecodeDetails(raw []byte) Details {
	var stored abcipb.Details
	_ = decodeExcept(raw, &stored, detailEventsField)

	d := Details{
		Codespace:  validText(stored.Codespace),
		Info:       validText(stored.Info),
		GasWanted:  stored.GasWanted,
		GasUsed:    stored.GasUsed,
		Index:      stored.Index,
		Height:     stored.Height,
		Key:        stored.Key,
		Proof:      decodeProof(stored.Proof),
		Incomplete: stored.Incomplete,
	}
	for event := range elements(raw, detailEventsField) {
		d.Events = append(d.Events, decodeEvent(event))
	}
	return d
}

// decodeEvent decodes an event as far as it is well-formed.
func decodeEvent(m message) Event {
	var event abcipb.Event
	_ = decode(m, &event)

	attributes := make([]Attribute, len(event.Attributes)) // never nil, which JSON would show as null
	for i, a := range event.Attributes {
		attributes[i] = Attribute{Key: validText(a.Key), Value: validText(a.Value), Index: a.Index}
	}
	return Event{Type: validText(event.Type), Attributes: attributes}
}

// decodeProof decodes a proof as far as it is well-formed.
func decodeProof(m message) (ops []ProofOp) {
	var proof abcipb.Proof
	_ = decode(m, &proof)

	for _, op := range proof.Ops {
		ops = append(ops, ProofOp{Type: validText(op.Type), Key: op.Key, Data: op.Data})
	}
	return ops
}

func validText(text string) string { return strings.ToValidUTF8(text, "?") }
