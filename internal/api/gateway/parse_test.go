package gateway

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/url"
	"reflect"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestParametersInAllForms(t *testing.T) {
	want := params{path: "/p", data: []byte("key"), height: 7, prove: true}
	var calls []call
	for _, text := range []string{`{"path":"/p","data":"6b6579","height":"7","prove":true,"tx":"?"}`, `["/p","6B6579",7,true]`} {
		parsed, _ := parseBody([]byte(`{"id":"a","method":"abci_query","params":` + text + `}`))
		calls = append(calls, parsed...)
	}
	for _, text := range []string{`path="/p"&data="key"&height=7&prove=true`, `path=0x2f70&data=0X6B6579&height="7"&prove=true`} {
		values, _ := url.ParseQuery(text)
		calls = append(calls, parseURI("abci_query", values))
	}
	for i, c := range calls {
		if c.err != nil || !reflect.DeepEqual(c.params, want) {
			t.Errorf("call %d is %+v", i, c)
		}
	}
	if c := parseURI("abci_query", url.Values{"path": {"0xff"}}); c.err == nil {
		t.Errorf("a path that is not UTF-8 gives %+v", c)
	}
}

var faultyBodies = map[string]rpcError{
	``:                                     parseError,
	`{"id":1,"method":"status"`:            parseError,
	`[]`:                                   invalidRequest,
	`[7]`:                                  invalidRequest,
	`null`:                                 invalidRequest,
	`{"method":"status"}`:                  invalidRequest,
	`{"id":{},"method":"tx"}`:              invalidRequest,
	`{"id":1,"method":7}`:                  invalidRequest,
	`{"id":1,"method":"commit"}`:           methodNotFound,
	`{"id":1,"method":"block","params":7}`: invalidParams,
	`{"id":1,"method":"block","params":[1,2]}`:                                               invalidParams,
	`{"id":1,"method":"block","params":["-1"]}`:                                              invalidParams,
	`{"id":1,"method":"block","params":["9223372036854775808"]}`:                             invalidParams,
	`{"id":1,"method":"tx","params":{"hash":"?"}}`:                                           invalidParams,
	`{"id":1,"method":"abci_query","params":{"data":"a2V5"}}`:                                invalidParams,
	`{"id":"` + strings.Repeat("a", maxID) + `","method":"status"}`:                          invalidRequest,
	`[` + strings.Repeat(`1,`, maxBatch) + `1]`:                                              invalidRequest,
	`{"id":1,"method":"status","params":{` + strings.Repeat(`"a":1,`, maxParams) + `"a":1}}`: invalidParams,
}

func TestFaultyBodies(t *testing.T) {
	for body, want := range faultyBodies {
		if calls, _ := parseBody([]byte(body)); len(calls) != 1 || calls[0].err == nil || asRPCError(calls[0].err).Code != want.Code {
			t.Errorf("%.80s gives %.200s, want %s", body, fmt.Sprint(calls), want.Message)
		}
	}
}

// Whatever a client sends is a bounded number of calls, each with a supported method or a short error, whose answers are JSON.
func FuzzRequest(f *testing.F) {
	for body := range faultyBodies {
		f.Add([]byte(body))
	}
	f.Add([]byte(`[{"id":1,"method":"broadcast_tx_sync","params":{"tx":"YQ=="}},{"id":"b","method":"tx_search","params":["tx.height=1",false,"1",30,"asc"]}]`))
	f.Add([]byte(`path="/p"&data=0x6B&height=7&prove=true&query="a"&tx=0x&page="1"`))
	f.Fuzz(func(t *testing.T, body []byte) {
		calls, _ := parseBody(body)
		if len(calls) == 0 || len(calls) > maxBatch {
			t.Fatalf("%d calls", len(calls))
		}
		values, _ := url.ParseQuery(string(body))
		for name := range methods {
			calls = append(calls, parseURI(name, values))
		}
		for _, c := range calls {
			var text bytes.Buffer
			(&writer{w: &text}).answer(c.id, object{}, c.err)
			if _, ok := methods[c.method]; !json.Valid(text.Bytes()) || text.Len() > 2<<10 || c.err == nil && (!ok || !utf8.ValidString(c.path) || min(c.height, c.page, c.perPage) < 0) {
				t.Errorf("%+v has the answer %s", c, &text)
			}
		}
	})
}
