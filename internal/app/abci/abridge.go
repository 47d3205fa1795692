package abci

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"

	"grapevine/app"
	"grapevine/internal/app/abci/abcipb"
)

// A client decides how many events and how much data its transaction yields, so a response that does not fit into
// memory must not stop the application. Generated code needs a whole message, so this file shortens such a response
// while it arrives.

// abridgment says what is kept of the length-delimited fields of a message. A field that it lacks is kept whole.
type abridgment map[protowire.Number]fieldRule

// fieldRule says what is kept of a field. The zero value keeps all.
type fieldRule struct {
	drop   bool       // nothing is kept, and the message is marked as incomplete
	limit  int        // if not 0, the field is cut at this size
	fields abridgment // if not nil, the field is a message to which this applies
	isTx   bool       // that message is the result of a block's transaction
}

var (
	abridgedResponse = abridgment{
		checkTx.response():       {fields: abridgedResult},
		finalizeBlock.response(): {fields: abridgedOutcome},
		query.response():         {fields: abridgedAnswer},
	}
	abridgedOutcome = abridgment{
		blockEventsField:  {drop: true},
		blockResultsField: {fields: abridgedResult, isTx: true},
	}
	abridgedResult = abridgment{
		fieldNumber(&abcipb.TxResult{}, "data"): {limit: overlongData},
		fieldNumber(&abcipb.TxResult{}, "log"):  {limit: overlongLog},
		fieldNumber(&abcipb.TxResult{}, "info"): {limit: app.MaxLog},
		txEventsField:                           {drop: true},
	}
	abridgedAnswer = abridgment{
		fieldNumber(&abcipb.QueryResponse{}, "log"):   {limit: overlongLog},
		fieldNumber(&abcipb.QueryResponse{}, "info"):  {limit: app.MaxLog},
		fieldNumber(&abcipb.QueryResponse{}, "key"):   {limit: overlongAnswer},
		fieldNumber(&abcipb.QueryResponse{}, "value"): {limit: overlongAnswer},
		fieldNumber(&abcipb.QueryResponse{}, "proof"): {limit: overlongAnswer},
	}
)

// abridger reads a message, and keeps a part of it.
type abridger struct {
	r      *bufio.Reader
	room   int // how many more bytes it may keep
	offset int // how many it has read
	stored int // how many more bytes of a block's logs and data the node stores
}

// ReadByte implements io.ByteReader.
func (a *abridger) ReadByte() (byte, error) {
	a.offset++
	return a.r.ReadByte()
}

// read reads a message of a size, and returns what the rules keep of it.
func (a *abridger) read(size int, rules abridgment) (kept message, _ error) {
	end := a.offset + size
	hasDropped := false
	for a.offset < end {
		tag, value, err := a.readFieldHead(end)
		if err != nil {
			return nil, err
		}

		number, wireType := protowire.DecodeTag(tag)
		switch rule := rules[number]; {
		case wireType == protowire.VarintType:
			kept = protowire.AppendTag(kept, number, wireType)
			kept = protowire.AppendVarint(kept, value)
		case rule.drop:
			if _, err := a.cut(int(value), 0); err != nil {
				return nil, err
			}
			hasDropped = true
			continue // not even its head takes room
		default:
			content, err := a.readContent(int(value), rule)
			if err != nil {
				return nil, err
			}
			kept = appendField(kept, number, content)
		}

		if err := a.spend(protowire.SizeVarint(tag) + protowire.SizeVarint(value)); err != nil {
			return nil, err
		}
	}

	if hasDropped {
		kept = markIncomplete(kept)
	}
	return kept, nil
}

// readFieldHead reads a field's tag, and its value or its size: ABCI has only varints and length-delimited fields.
// The field must not reach beyond the offset end.
func (a *abridger) readFieldHead(end int) (tag, value uint64, err error) {
	tag, err = binary.ReadUvarint(a)
	if err != nil {
		return 0, 0, err
	}
	value, err = binary.ReadUvarint(a)
	if err != nil {
		return 0, 0, err
	}
	if a.offset > end {
		return 0, 0, errMalformed
	}

	_, wireType := protowire.DecodeTag(tag)
	contentFits := wireType == protowire.BytesType && value <= uint64(end-a.offset)
	if wireType != protowire.VarintType && !contentFits {
		return 0, 0, errMalformed
	}
	return tag, value, nil
}

// readContent reads the content of a length-delimited field, and returns what a rule keeps of it.
func (a *abridger) readContent(size int, rule fieldRule) ([]byte, error) {
	if rule.fields == nil {
		return a.cut(size, cmp.Or(rule.limit, size))
	}

	content, err := a.read(size, rule.fields)
	if err != nil || !rule.isTx {
		return content, err
	}
	return a.keepStored(content)
}

// keepStored reduces a result of a block to its gas, its codespace, and what the node will store of the rest.
func (a *abridger) keepStored(result message) (message, error) {
	roomForEvents := 0
	r, err := decodeTxResult(result, &roomForEvents)
	if err != nil {
		return nil, err
	}

	kept := encode(storedPart(r, &a.stored))
	kept = append(kept, r.Details...) // their fields have the same numbers in a TxResult
	a.room += len(result) - len(kept)
	return kept, nil
}

// cut reads size bytes, and returns at most limit of them.
func (a *abridger) cut(size, limit int) ([]byte, error) {
	keptSize := min(size, limit)
	if err := a.spend(keptSize); err != nil {
		return nil, err
	}
	kept, err := readBytes(a.r, keptSize)
	if err != nil {
		return nil, err
	}

	_, err = a.r.Discard(size - keptSize)
	a.offset += size
	return kept, err
}

// spend takes bytes from the room.
func (a *abridger) spend(size int) error {
	a.room -= size
	if a.room < 0 {
		return fmt.Errorf("%w: want at most %d bytes besides events and results: correct the application", errTooLarge, maxMessage)
	}
	return nil
}
