package gateway

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

const (
	// maxBatch is the maximum number of calls in a request.
	maxBatch = 1000
	// maxParams is the maximum number of a call's parameters, of which no method has more than five.
	maxParams = 16
	// maxID is the maximum size of a call's ID, in bytes.
	maxID = 256
)

// call is a decoded call. If err is nil, its method is supported.
type call struct {
	id     json.RawMessage
	method string
	params
	err error
}

// params has the parameters of all methods. A missing one is zero.
type params struct {
	tx, hash, data        []byte
	path, query, orderBy  string
	height, page, perPage int64
	prove                 bool
}

// rpcError is an error of JSON-RPC. Clients read the reason in Data.
type rpcError struct {
	Code    int    `json:"code"`
	Message string `json:"message"`
	Data    string `json:"data"`
}

func (e *rpcError) Error() string { return e.Data }

// The kinds of errors that JSON-RPC defines.
var (
	parseError     = rpcError{Code: -32700, Message: "Parse error"}
	invalidRequest = rpcError{Code: -32600, Message: "Invalid Request"}
	methodNotFound = rpcError{Code: -32601, Message: "Method not found"}
	invalidParams  = rpcError{Code: -32602, Message: "Invalid params"}
	internalError  = rpcError{Code: -32603, Message: "Internal error"}
)

// because returns an error of this kind.
func (e rpcError) because(format string, args ...any) error {
	e.Data = fmt.Sprintf(format, args...)
	return &e
}

// parseBody decodes a call or a batch. It turns what is neither into one call with an error.
func parseBody(body []byte) (calls []call, isBatch bool) {
	if !json.Valid(body) {
		return []call{{err: parseError.because(`the body is not JSON: want {"jsonrpc":"2.0","id":1,"method":"status"}, or an array of such calls`)}}, false
	}
	if bytes.TrimSpace(body)[0] != '[' {
		return []call{parseCall(body)}, false
	}
	fits := eachMember(body, maxBatch, func(_ string, raw json.RawMessage) { calls = append(calls, parseCall(raw)) })
	if !fits || len(calls) == 0 {
		return []call{{err: invalidRequest.because("a batch must have 1 to %d calls", maxBatch)}}, false
	}
	return calls, true
}

// eachMember calls visit for the members of a valid array or object, and reports whether there are at most limit. It stops at the limit,
// since many small members need far more memory than their text.
func eachMember(text []byte, limit int, visit func(name string, value json.RawMessage)) bool {
	d := json.NewDecoder(bytes.NewReader(text))
	open, _ := d.Token() // valid JSON causes no errors
	for ; limit > 0 && d.More(); limit-- {
		var name string
		if open == json.Delim('{') {
			key, _ := d.Token()
			name, _ = key.(string)
		}
		var value json.RawMessage
		d.Decode(&value)
		visit(name, value)
	}
	return !d.More()
}

// parseCall decodes valid JSON.
func parseCall(text []byte) call {
	var raw struct {
		ID     json.RawMessage `json:"id"`
		Method string          `json:"method"`
		Params json.RawMessage `json:"params"`
	}
	err := json.Unmarshal(text, &raw)
	if len(raw.ID) == 0 || len(raw.ID) > maxID || !strings.ContainsRune(`"-0123456789`, rune(raw.ID[0])) {
		return call{err: invalidRequest.because("a call needs an id, which is a number or a string of at most %d bytes; notifications are unsupported", maxID)}
	}
	if err != nil {
		return call{id: raw.ID, err: invalidRequest.because("method is not a string")}
	}
	c, names := newCall(raw.ID, raw.Method)
	if c.err != nil || len(raw.Params) == 0 || string(raw.Params) == "null" {
		return c
	}
	position, isArray := 0, raw.Params[0] == '['
	if !isArray && raw.Params[0] != '{' || !eachMember(raw.Params, maxParams, func(name string, value json.RawMessage) {
		if position++; isArray && position <= len(names) {
			name = names[position-1]
		}
		if slices.Contains(names, name) { // as in CometBFT, others are ignored
			c.set(name, value, false)
		}
	}) || isArray && position > len(names) {
		c.err = invalidParams.because("params must be an object or an array, with the parameters %q", names)
	}
	return c
}

// parseURI decodes a call such as /block?height=7.
func parseURI(method string, values url.Values) call {
	c, names := newCall(json.RawMessage("-1"), method)
	for _, name := range names {
		if value := values.Get(name); value != "" {
			c.set(name, []byte(value), true)
		}
	}
	return c
}

// newCall returns a call without parameters, and the names of those that its method has.
func newCall(id json.RawMessage, method string) (call, []string) {
	if method == webSocketPath {
		return call{id: id, err: errNoWebSocket}, nil
	}
	m, ok := methods[method]
	if !ok {
		return call{id: id, err: methodNotFound.because("the method %.40q is unsupported: this gateway has %s", method, methodNames())}, nil
	}
	return call{id: id, method: method}, strings.Fields(m.params)
}

// set decodes a parameter.
func (c *call) set(name string, value []byte, inURI bool) {
	var err error
	var want string
	switch to := map[string]any{
		"tx": &c.tx, "hash": &c.hash, "data": &c.data, "path": &c.path, "query": &c.query, "order_by": &c.orderBy,
		"height": &c.height, "page": &c.page, "per_page": &c.perPage, "prove": &c.prove,
	}[name].(type) {
	case *bool:
		want, err = "true or false", json.Unmarshal(value, to)
	case *int64:
		if want = "a whole number that is not negative"; string(value) != "null" {
			var n uint64
			n, err = strconv.ParseUint(string(bytes.Trim(value, `"`)), 10, 63)
			*to = int64(n)
		}
	case *string:
		var b []byte
		if b, err = decodeText(value, inURI); !utf8.Valid(b) { // it would be malformed protobuf for the application
			err = errors.New("not UTF-8")
		}
		want, *to = "a string in double quotes", string(b)
	case *[]byte:
		switch {
		case inURI:
			want = "0x and hexadecimal digits, or a string in double quotes"
			*to, err = decodeText(value, true)
		case name == "data":
			if *to, err = decodeText(value, false); err == nil {
				*to, err = hex.AppendDecode(nil, *to)
			}
			want = "a string of hexadecimal digits"
		default:
			want, err = "a string in Base64", json.Unmarshal(value, to)
		}
	}
	if err != nil {
		c.err = invalidParams.because("%s is %.40q: want %s", name, value[:min(len(value), 200)], want)
	}
}

// decodeText decodes a string of JSON. A URI can also have hexadecimal digits after 0x.
func decodeText(value []byte, inURI bool) ([]byte, error) {
	if inURI && len(value) >= 2 && bytes.EqualFold(value[:2], []byte("0x")) {
		return hex.AppendDecode(nil, value[2:])
	}
	var text string
	err := json.Unmarshal(value, &text)
	return []byte(text), err
}
