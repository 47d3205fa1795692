package abci

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"

	"grapevine/app"
	"grapevine/block"
	"grapevine/internal/app/results"
)

// method is a call of ABCI, with its field in Request. Its field in Response is the next number.
type method struct {
	name    string
	request protowire.Number
}

func (m method) response() protowire.Number { return m.request + 1 }

var (
	flush           = method{"Flush", 2}
	info            = method{"Info", 3}
	initChain       = method{"InitChain", 5}
	query           = method{"Query", 6}
	checkTx         = method{"CheckTx", 8}
	commit          = method{"Commit", 11}
	processProposal = method{"ProcessProposal", 17}
	finalizeBlock   = method{"FinalizeBlock", 20}
)

// The numbers of fields.
const (
	exception, exceptionText = 1, 1 // in Response, and in that field
	extension                = 1000 // see the package comment

	infoSoftware, infoABCIVersion = 1, 4
	infoHeight, infoHash          = 4, 5 // in the response

	networkID, networkName, networkOrderer = 1, 2, 3 // in the extension
	stateBlock, stateDurable               = 1, 2    // in that of the response

	checkedTx    = 1
	commitRetain = 3 // in the response

	queryData, queryPath, queryHeight, queryProve = 1, 2, 3, 4

	// ProcessProposal and FinalizeBlock have the same fields.
	blockTx, blockHash, blockHeight, blockTime, blockProposer = 1, 4, 5, 6, 8
	proposalStatus, proposalAccepted, proposalRejected        = 1, 1, 2 // a field of the response, and its values
	finalizedEvent, finalizedResult, finalizedHash            = 1, 2, 5

	// The results of CheckTx, of a transaction and of Query have these fields, and those of Details.
	resultCode, resultLog = 1, 3
	txData, answerData    = 2, 7

	timeSeconds, timeNanos = 1, 2
)

func encodeInfo(n app.Network) message {
	network := message{}.bytes(networkID, n.ID[:]).text(networkName, n.Name)
	for _, key := range n.Orderers {
		network = network.bytes(networkOrderer, key[:])
	}
	return message{}.text(infoSoftware, "grapevine").text(infoABCIVersion, "2.0.0").bytes(extension, network)
}

func decodeInfo(m message) (n app.Network, err error) {
	err = m.each(func(f field) error {
		if f.id != extension {
			return nil
		}
		return message(f.bytes).each(func(f field) error {
			switch f.id {
			case networkID:
				copy(n.ID[:], f.bytes)
			case networkName:
				n.Name = string(f.bytes)
			case networkOrderer:
				var key block.PublicKey
				copy(key[:], f.bytes)
				n.Orderers = append(n.Orderers, key)
			}
			return nil
		})
	})
	if err == nil && n.Name == "" {
		err = errors.New("this application runs only on Grapevine")
	}
	return n, err
}

func encodeState(s app.State) message {
	return message{}.number(infoHeight, s.Height).bytes(infoHash, s.Hash).
		bytes(extension, message{}.bytes(stateBlock, s.Block[:]).number(stateDurable, s.Durable))
}

// decodeState decodes the response to Info, and reports whether it has the extension.
func decodeState(m message) (s app.State, extended bool, err error) {
	err = m.each(func(f field) error {
		switch f.id {
		case infoHeight:
			s.Height = f.number
		case infoHash:
			s.Hash = f.bytes
		case extension:
			id, _ := lastField(f.bytes, stateBlock)
			durable, _ := lastField(f.bytes, stateDurable)
			extended, s.Durable = copy(s.Block[:], id.bytes) == len(s.Block), durable.number
		}
		return nil
	})
	if err == nil && s.Height > math.MaxInt64 {
		err = fmt.Errorf("the last height is %d", int64(s.Height))
	}
	return s, extended, err
}

// txBytes returns what an application gets of a transaction.
func txBytes(tx *block.Tx, extended bool) []byte {
	if extended {
		return tx.Bytes()
	}
	return tx.Payload
}

// encodeBlock returns the request of ProcessProposal and of FinalizeBlock.
func encodeBlock(b app.Block, extended bool) message {
	const fieldOverhead, rest, addressSize = 4, 160, 20
	size := rest
	for _, tx := range b.Txs {
		size += fieldOverhead + len(txBytes(tx, extended))
	}
	m := make(message, 0, size)
	for _, tx := range b.Txs {
		m = m.bytes(blockTx, txBytes(tx, extended))
	}
	address := sha256.Sum256(b.Producer[:])
	m = m.bytes(blockHash, b.ID[:]).number(blockHeight, b.Height).
		bytes(blockTime, message{}.number(timeSeconds, uint64(b.Time.Unix())).number(timeNanos, uint64(b.Time.Nanosecond()))).
		bytes(blockProposer, address[:addressSize])
	if extended {
		m = m.bytes(extension, b.Producer[:])
	}
	return m
}

// decodeBlock decodes a FinalizeBlock with the extension.
func decodeBlock(m message) (b app.Block, err error) {
	var seconds, nanos int64
	err = m.each(func(f field) error {
		switch f.id {
		case blockTx:
			tx, err := block.DecodeTx(f.bytes)
			b.Txs = append(b.Txs, tx)
			return err
		case blockHash:
			copy(b.ID[:], f.bytes)
		case blockHeight:
			b.Height = f.number
		case blockTime:
			s, err := lastField(f.bytes, timeSeconds)
			n, _ := lastField(f.bytes, timeNanos)
			seconds, nanos = int64(s.number), int64(n.number)
			return err
		case extension:
			copy(b.Producer[:], f.bytes)
		}
		return nil
	})
	b.Time = time.Unix(seconds, nanos).UTC()
	return b, err
}

// lastField returns the value of a field that is not repeated.
func lastField(m message, id protowire.Number) (last field, err error) {
	err = m.each(func(f field) error {
		if f.id == id {
			last = f
		}
		return nil
	})
	return last, err
}

func encodeResult(r app.Result, data protowire.Number) message {
	return message{}.number(resultCode, uint64(r.Code)).bytes(data, r.Data).text(resultLog, r.Log)
}

// encodeAnswer encodes the result of Check or Query. It cuts the log and the data just above their limits, so the node still sees that
// they are too long. An answer that fits into no message would end the session, and with it the execution of blocks.
func encodeAnswer(r app.Result, data protowire.Number, maxData int) message {
	r.Log, r.Data = r.Log[:min(len(r.Log), app.MaxLog+utf8.UTFMax)], r.Data[:min(len(r.Data), maxData+1)]
	return encodeResult(r, data)
}

// omitted stands for data that Serve has left out. It exceeds the limit, so the node omits it too, and marks the result as truncated.
var omitted [app.MaxData + 1]byte

func encodeQuery(q app.Query) message {
	m := message{}.bytes(queryData, q.Data).text(queryPath, q.Path).number(queryHeight, q.Height)
	return m.number(queryProve, protowire.EncodeBool(q.Prove))
}

// decodeResult decodes the response to CheckTx or Query.
func decodeResult(m message, data protowire.Number) (app.Result, error) {
	r, err := decodePlainResult(m, data)
	if data == answerData {
		r.Details = answerDetails(m)
	} else {
		r.Details = txDetails(m, new(maxCheckEvents))
	}
	return r, err
}

// decodePlainResult decodes a result without its details.
func decodePlainResult(m message, data protowire.Number) (r app.Result, err error) {
	err = m.each(func(f field) error {
		switch f.id {
		case resultCode:
			r.Code = uint32(f.number)
		case resultLog:
			r.Log = string(f.bytes[:min(len(f.bytes), app.MaxLog+utf8.UTFMax)]) // the node still sees that it is too long
		case data:
			r.Data = f.bytes
		case extension:
			r.Data = omitted[:]
		}
		return nil
	})
	return r, err
}

// encodeOutcome leaves out what the node would not store. Otherwise a block could have results that fit into no message, and would stop
// the application at every peer.
func encodeOutcome(o app.Outcome, txs int) (m message) {
	if o.Results == nil {
		o.Results = make([]app.Result, txs)
	}
	room := app.MaxBlockResults
	for _, r := range o.Results {
		m = m.bytes(finalizedResult, encodeStored(r, &room))
	}
	return m.bytes(finalizedHash, o.Hash)
}

// encodeStored encodes what the node will store of a block's next result, which takes from the block's room.
func encodeStored(r app.Result, room *int) message {
	kept := results.Bound(r, *room).Result
	*room -= len(kept.Log) + len(kept.Data)
	log := strings.ToValidUTF8(r.Log, "?")
	kept.Log = log[:min(len(log), len(kept.Log)+utf8.UTFMax)] // the node still sees that it is too long
	m := encodeResult(kept, txData)
	if len(kept.Data) < len(r.Data) {
		m = m.number(extension, 1)
	}
	return m
}

// decodeOutcome decodes the response to a FinalizeBlock with a number of transactions.
func decodeOutcome(m message, txs int) (app.Outcome, error) {
	o, count := app.Outcome{Results: make([]app.Result, txs)}, 0
	room := maxBlockEvents
	o.Details = appendEvents(nil, m, finalizedEvent, &room)
	err := m.each(func(f field) (err error) {
		switch f.id {
		case finalizedResult:
			if count++; count <= txs {
				o.Results[count-1], err = decodePlainResult(f.bytes, txData)
				o.Results[count-1].Details = txDetails(f.bytes, &room)
			}
		case finalizedHash:
			o.Hash = f.bytes
		}
		return err
	})
	if err == nil && count != txs {
		err = fmt.Errorf("%d results for %d transactions: want one for each", count, txs)
	}
	return o, err
}
