package gateway

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"
)

// method is a supported method.
type method struct {
	params string // their names, in the order of an array
	// answer returns the result. It is nil for broadcasts, which are submitted together.
	answer func(*request, params) (any, error)
}

const broadcastAsync, broadcastSync, broadcastCommit = "broadcast_tx_async", "broadcast_tx_sync", "broadcast_tx_commit"

var methods = map[string]method{
	"abci_info":     {"", (*request).info},
	"abci_query":    {"path data height prove", (*request).query},
	"block":         {"height", (*request).block},
	"block_results": {"height", (*request).blockResults},
	"health":        {"", (*request).health},
	"status":        {"", (*request).status},
	"tx":            {"hash prove", (*request).tx},
	"tx_search":     {"query prove page per_page order_by", (*request).txSearch},
	broadcastAsync:  {params: "tx"},
	broadcastSync:   {params: "tx"},
	broadcastCommit: {params: "tx"},
}

func methodNames() string { return strings.Join(slices.Sorted(maps.Keys(methods)), ", ") }

// The memory of a request, in bytes.
const (
	bodyByteCost = 8       // for each byte of the body: its copies while it is decoded, and the signed transaction
	callCost     = 2 << 10 // for each call, with its verdict
)

// requestTimeout ends all waiting of a request, however many calls it has. It is the API's longest wait.
const requestTimeout = time.Minute

var errLate = errors.New("the request has taken a minute, so this call was not executed: send it again, in a smaller batch")

// ServeJSON answers a call or a batch of JSON-RPC.
func (g *Gateway) ServeJSON(w http.ResponseWriter, r *http.Request, body []byte, client Client) {
	var calls []call
	var isBatch bool
	err := client.Hold(bodyByteCost * len(body))
	if err == nil {
		calls, isBatch = parseBody(body)
		err = client.Hold(callCost * len(calls))
	}
	w.Header().Set("Content-Type", "application/json")
	out := &writer{w: w}
	if err != nil {
		w.WriteHeader(http.StatusServiceUnavailable)
		out.answer(nil, nil, err)
		return
	}
	separator, end := "", "\n"
	if isBatch {
		separator, end = "[", "]\n"
	}
	(&request{g, r.Context(), client}).each(calls, func(c call, result any, err error) bool {
		out.text(separator)
		out.answer(c.id, result, err)
		separator = ","
		return out.err == nil
	})
	out.text(end)
}

// ServeURI answers a call whose parameters are in the query or in a form. Unlike with JSON-RPC, an error has an HTTP status.
func (g *Gateway) ServeURI(w http.ResponseWriter, r *http.Request, method string, client Client) {
	if method == webSocketPath && needsRefusalInBand(r) {
		if err := refuseInBand(w, r); err == nil {
			return
		}
	}

	err := r.ParseForm()
	c := parseURI(method, r.Form)
	if err != nil {
		c.err = invalidParams.because("%.200v", err)
	}
	w.Header().Set("Content-Type", "application/json")
	(&request{g, r.Context(), client}).each([]call{c}, func(c call, result any, err error) bool {
		if err != nil {
			w.WriteHeader(httpStatus(err))
		}
		out := &writer{w: w}
		out.answer(c.id, result, err)
		out.text("\n")
		return true
	})
}

func httpStatus(err error) int {
	switch asRPCError(err).Code {
	case methodNotFound.Code:
		return http.StatusNotFound
	case invalidParams.Code:
		return http.StatusBadRequest
	}
	return http.StatusInternalServerError
}

func asRPCError(err error) *rpcError {
	if e, ok := errors.AsType[*rpcError](err); ok {
		return e
	}
	return &rpcError{internalError.Code, internalError.Message, err.Error()}
}

// each executes calls in their order, and passes each answer to send until that returns false. So a batch needs the memory of one answer.
func (r *request) each(calls []call, send func(c call, result any, err error) bool) {
	ctx, cancel := context.WithTimeout(r.ctx, requestTimeout)
	defer cancel()
	r.ctx = ctx
	isBroadcast := func(c call) bool { return c.err == nil && methods[c.method].answer == nil }
	for len(calls) > 0 {
		if ctx.Err() != nil {
			calls[0].err = errLate
		}
		count := 0
		for count < len(calls) && isBroadcast(calls[count]) {
			count++
		}
		if count > 0 {
			if !r.broadcast(calls[:count], send) {
				return
			}
			calls = calls[count:]
			continue
		}
		var result any
		c, err := calls[0], calls[0].err
		if err == nil {
			err = r.client.Reserve(r.ctx, 0)
		}
		if err == nil {
			result, err = methods[c.method].answer(r, c.params)
		}
		if !send(c, result, err) {
			return
		}
		calls = calls[1:]
	}
}

// object is an object of JSON.
type object = map[string]any

// longObject is an object with an array that is too large to be encoded at once.
type longObject struct {
	others object // not empty
	name   string // of the array
	length int
	item   func(i int) any
}

// writer writes JSON until the first error.
type writer struct {
	w   io.Writer
	err error
}

func (w *writer) text(s string) { w.write([]byte(s)) }

func (w *writer) write(b []byte) {
	if w.err == nil {
		_, w.err = w.w.Write(b)
	}
}

// encode returns the JSON of a value, without escapes for HTML, which would multiply its size.
func (w *writer) encode(v any) []byte {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	w.err = errors.Join(w.err, e.Encode(v))
	return bytes.TrimSuffix(b.Bytes(), []byte("\n"))
}

func (w *writer) answer(id json.RawMessage, result any, err error) {
	w.text(`{"jsonrpc":"2.0","id":` + string(w.encode(id)))
	long, isLong := result.(longObject)
	switch {
	case err != nil:
		w.text(`,"error":` + string(w.encode(asRPCError(err))))
	case isLong:
		w.text(`,"result":{"` + long.name + `":[`)
		for i := 0; i < long.length && w.err == nil; i++ {
			if i > 0 {
				w.text(",")
			}
			w.write(w.encode(long.item(i)))
		}
		w.text("],")
		w.write(bytes.TrimPrefix(w.encode(long.others), []byte("{")))
	default:
		w.text(`,"result":`)
		w.write(w.encode(result))
	}
	w.text("}")
}
