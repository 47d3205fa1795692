package abci

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"

	"grapevine/app"
)

// A client decides how many events and how much data its transaction yields, so a response that does not fit into memory must not stop the application.

// abridgment says what is kept of the length-delimited fields of a message. A field that it lacks is kept whole.
type abridgment map[protowire.Number]struct {
	limit  int        // the field is cut at this size; 0: it is replaced by detailIncomplete
	fields abridgment // if not nil, the field is a message to which this applies instead
	isTx   bool       // that message is the result of a block's transaction
}

// Logs and data are cut just above their limits, so that the node still sees that they are too long.
var (
	abridgedResult = abridgment{
		txData: {limit: app.MaxData + 1}, resultLog: {limit: app.MaxLog + utf8.UTFMax}, detailInfo: {limit: app.MaxLog}, detailEvent: {},
	}
	abridgedResponse = abridgment{
		checkTx.response():       {fields: abridgedResult},
		finalizeBlock.response(): {fields: abridgment{finalizedEvent: {}, finalizedResult: {fields: abridgedResult, isTx: true}}},
		query.response(): {fields: abridgment{
			resultLog: abridgedResult[resultLog], answerInfo: {limit: app.MaxLog},
			answerKey: {limit: app.MaxAnswer + 1}, answerData: {limit: app.MaxAnswer + 1}, answerProof: {limit: app.MaxAnswer + 1},
		}},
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

var errMalformed = errors.New("malformed protobuf")

// read reads a message of a size. ABCI has only varints and length-delimited fields.
func (a *abridger) read(size int, keep abridgment) (m message, _ error) {
	end, lost := a.offset+size, false
	for a.offset < end {
		tag, err := binary.ReadUvarint(a)
		if err != nil {
			return nil, err
		}
		value, err := binary.ReadUvarint(a)
		if err != nil {
			return nil, err
		}
		id, kind := protowire.DecodeTag(tag)
		rule, hasRule := keep[id]
		var b []byte
		switch {
		case a.offset > end || kind != protowire.VarintType && (kind != protowire.BytesType || value > uint64(end-a.offset)):
			return nil, errMalformed
		case kind == protowire.VarintType:
			m = m.number(id, value)
		case rule.fields != nil:
			if b, err = a.read(int(value), rule.fields); err == nil && rule.isTx {
				b, err = a.keepStored(b)
			}
			m = m.bytes(id, b)
		case hasRule && rule.limit == 0:
			if _, err = a.cut(int(value), 0); err != nil {
				return nil, err
			}
			lost = true
			continue
		default:
			if !hasRule {
				rule.limit = int(value)
			}
			b, err = a.cut(int(value), rule.limit)
			m = m.bytes(id, b)
		}
		if err == nil {
			err = a.spend(protowire.SizeVarint(tag) + protowire.SizeVarint(value))
		}
		if err != nil {
			return nil, err
		}
	}
	if lost {
		m = m.number(detailIncomplete, 1)
	}
	return m, nil
}

// keepStored reduces a result of a block to its gas, its codespace, and what the node will store of the rest.
func (a *abridger) keepStored(result message) (message, error) {
	r, err := decodePlainResult(result, txData)
	kept := append(encodeStored(r, &a.stored), txDetails(result, new(0))...)
	a.room += len(result) - len(kept)
	return kept, err
}

// cut reads size bytes, and returns at most limit of them.
func (a *abridger) cut(size, limit int) (b []byte, err error) {
	if err = a.spend(min(size, limit)); err == nil {
		b, err = readBytes(a.r, min(size, limit))
	}
	if err == nil {
		_, err = a.r.Discard(size - len(b))
	}
	a.offset += size
	return b, err
}

func (a *abridger) spend(size int) error {
	if a.room -= size; a.room < 0 {
		return fmt.Errorf("%w: want at most %d bytes besides events and results: correct the application", errTooLarge, maxMessage)
	}
	return nil
}
