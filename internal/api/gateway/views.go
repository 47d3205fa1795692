package gateway

import (
	"crypto/sha256"
	"fmt"
	"strconv"
	"strings"
	"time"

	"grapevine/block"
	"grapevine/internal/app/abci"
	"grapevine/internal/app/results"
)

// In CometBFT's JSON an integer of 64 bits is a string, a hash has capital hexadecimal digits, and other bytes are in Base64.

func number[N int | int64 | uint64](n N) string { return strconv.FormatInt(int64(n), 10) }

func hexOf(b []byte) string { return fmt.Sprintf("%X", b) }

func timeOf(nanos int64) string { return time.Unix(0, nanos).UTC().Format(time.RFC3339Nano) }

// addressOf returns CometBFT's address of a key, which the application also gets as a block's proposer.
func addressOf(key block.PublicKey) string {
	sum := sha256.Sum256(key[:])
	return hexOf(sum[:20])
}

// blockIDView describes a block of one part, or no block if the ID is empty.
func blockIDView(id []byte) object {
	return object{"hash": hexOf(id), "parts": object{"total": min(len(id), 1), "hash": hexOf(id)}}
}

// The memory of an answer, in bytes.
const (
	readTxCost     = 300 // for a transaction of a block that is read, besides its encoding
	dataByteCost   = 5   // for a byte that is sent in Base64
	detailByteCost = 16  // for a byte of a log or of details, which is decoded and sent as text
)

func resultCost(r results.Result) int {
	return dataByteCost*len(r.Data) + detailByteCost*(len(r.Log)+len(r.Details))
}

// resultView describes the result of a check or of an execution.
func resultView(r results.Result) object {
	d := abci.DecodeDetails(r.Details)
	if d.Incomplete {
		d.Info += "\nthe events exceed the peer's limits, and are omitted"
	}
	if r.Truncated {
		d.Info += "\nthe log or the data exceeds the peer's limits, and is truncated"
	}
	return object{
		"code": r.Code, "data": r.Data, "log": r.Log, "info": strings.TrimPrefix(d.Info, "\n"),
		"gas_wanted": number(d.GasWanted), "gas_used": number(d.GasUsed), "events": orEmpty(d.Events), "codespace": d.Codespace,
	}
}

// orEmpty returns a list that is not null in JSON.
func orEmpty[T any](list []T) []T {
	if list == nil {
		return []T{}
	}
	return list
}
