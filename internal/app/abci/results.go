package abci

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"grapevine/app"
	"grapevine/internal/app/abci/abcipb"
	"grapevine/internal/app/results"
)

// Logs and data are cut at these sizes, just above their limits, so that the node still sees that they are too long.
const (
	overlongLog    = app.MaxLog + utf8.UTFMax
	overlongData   = app.MaxData + 1
	overlongAnswer = app.MaxAnswer + 1
)

// omitted stands for data that Serve has left out. It exceeds the limit, so the node omits it too, and marks the
// result as truncated.
var omitted [overlongData]byte

// truncate returns at most limit bytes of a value.
func truncate[T string | []byte](value T, limit int) T { return value[:min(len(value), limit)] }

// keptLog cuts a decoded log. It returns a copy of the part, which does not keep the whole in memory.
func keptLog(log string) string {
	if len(log) <= overlongLog {
		return log
	}
	return strings.Clone(log[:overlongLog])
}

// encodeAnswer encodes the response to Query. It cuts the log and the data, since a response that fits into no message
// would end its connection.
func encodeAnswer(r app.Result) message {
	return encode(&abcipb.QueryResponse{
		Code:  r.Code,
		Log:   truncate(r.Log, overlongLog),
		Value: present(truncate(r.Data, overlongAnswer)),
	})
}

// decodeAnswer decodes the response to Query.
func decodeAnswer(m message) (app.Result, error) {
	var response abcipb.QueryResponse
	if err := decode(m, &response); err != nil {
		return app.Result{}, err
	}
	return app.Result{
		Code:    response.Code,
		Log:     keptLog(response.Log),
		Data:    response.Value,
		Details: answerDetails(&response),
	}, nil
}

// encodeCheckResult encodes the response to CheckTx. It cuts the log and the data as encodeAnswer does.
func encodeCheckResult(r app.Result) message {
	return encode(&abcipb.TxResult{
		Code: r.Code,
		Log:  truncate(r.Log, overlongLog),
		Data: present(truncate(r.Data, overlongData)),
	})
}

// decodeTxResult decodes the response to CheckTx, or the result of a block's transaction. The bytes that it keeps of
// the info and the events are subtracted from room.
func decodeTxResult(m message, room *int) (app.Result, error) {
	var decoded abcipb.TxResult
	if err := decodeExcept(m, &decoded, txEventsField); err != nil {
		return app.Result{}, err
	}

	r := app.Result{Code: decoded.Code, Log: keptLog(decoded.Log), Data: decoded.Data}
	if decoded.DataOmitted {
		r.Data = omitted[:]
	}

	events := eventList{parent: m, field: txEventsField, dropped: decoded.Incomplete}
	r.Details = txDetails(&decoded, events, room)
	return r, nil
}

// encodeOutcome encodes the response to FinalizeBlock, without what the node would not store. Otherwise a block could
// have results that fit into no message, and would stop the application at every peer.
func encodeOutcome(o app.Outcome, txs int) message {
	if o.Results == nil {
		o.Results = make([]app.Result, txs)
	}

	response := &abcipb.FinalizeBlockResponse{AppHash: o.Hash}
	room := app.MaxBlockResults
	for _, r := range o.Results {
		response.Results = append(response.Results, storedPart(r, &room))
	}
	return encode(response)
}

// storedPart returns what the node will store of a block's next result, and subtracts its size from the block's room.
func storedPart(r app.Result, room *int) *abcipb.TxResult {
	kept := results.Bound(r, *room).Result
	*room -= len(kept.Log) + len(kept.Data)

	// With one more character than it stores, the node still sees that the log is too long.
	log := truncate(strings.ToValidUTF8(r.Log, "?"), len(kept.Log)+utf8.UTFMax)
	return &abcipb.TxResult{Code: kept.Code, Log: log, Data: kept.Data, DataOmitted: len(kept.Data) < len(r.Data)}
}

// decodeOutcome decodes the response to a FinalizeBlock with a number of transactions.
func decodeOutcome(m message, txs int) (app.Outcome, error) {
	var response abcipb.FinalizeBlockResponse
	if err := decodeExcept(m, &response, blockEventsField, blockResultsField); err != nil {
		return app.Outcome{}, err
	}

	count := 0
	for range elements(m, blockResultsField) {
		count++
	}
	if count != txs {
		return app.Outcome{}, fmt.Errorf("%d results for %d transactions: want one for each", count, txs)
	}

	// The block's own events take from the room first, and then those of its transactions, in their order.
	room := maxBlockEvents
	events := eventList{parent: m, field: blockEventsField, dropped: response.Incomplete}
	o := app.Outcome{Hash: response.AppHash, Results: make([]app.Result, 0, txs)}
	o.Details = appendEvents(nil, events, &room)
	for encoded := range elements(m, blockResultsField) {
		r, err := decodeTxResult(encoded, &room)
		if err != nil {
			return app.Outcome{}, err
		}
		o.Results = append(o.Results, r)
	}
	return o, nil
}
