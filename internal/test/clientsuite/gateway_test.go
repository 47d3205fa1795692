package clientsuite

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"grapevine/api/apipb"
	"grapevine/api/codec"
	"grapevine/internal/test/testkit"
)

// fault is what a link does. All but Relay and Foreign need a gateway, which applies them in the protocol of each request.
type fault struct {
	Relay   string // see relay.set
	Foreign bool   // a peer of another network answers

	On    []string // the kinds of requests to which the rest applies: status, submit, lookup, query, stream; none: all
	First bool     // only to the first of them

	// The gateway answers itself:
	Verdict json.RawMessage // with a TxVerdict
	Lookup  json.RawMessage // with a GetTxResponse
	Code    connect.Code    // with an error, which has Body as its message
	Status  int             // with this status and Body

	Body string

	// Or it changes the peer's answer, or the first message of a stream, which then ends.
	//
	//	hold       it does not pass the request on, and never answers
	//	lose       it closes the connection instead
	//	cut        it ends within the answer, or within a stream's second message, without an error of the transport
	//	trickle    the answer never ends, though it is never silent
	//	other-ids  all IDs are wrong
	//	no-result  the application's result is missing
	//	no-place   it ends after the transaction's status, where Protocol Buffers do not notice it
	//	empty      it has no body
	//	close      it is complete, and the last on its connection
	//	bad-gzip   it claims to be compressed, and is not
	//	replace    it has Status and Body instead, as a proxy's error page or a firewall's filter of answers has
	//
	// With no-parameters it passes only the URL's path on, as nginx does if proxy_pass has a variable. With no-height it drops
	// the height of a stream of blocks, as a gateway does that has a list of allowed parameters.
	Answer string
}

// needsTimeouts reports whether the clients' time-outs decide what a program sees of the fault.
func (f fault) needsTimeouts() bool {
	return f.Answer == "hold" || f.Answer == "bad-gzip" || f.Relay == "silent" || f.Relay == "moved" || f.Relay == "slow"
}

// gateway is a reverse proxy that speaks only HTTP/1.1, as nginx does by default.
type gateway struct {
	addr     string
	upstream http.Transport

	mu        sync.Mutex // guards all below
	admitted  sync.Cond  // a request has met the fault
	target    string
	fault     fault
	faulted   int    // requests to which the fault has applied
	minHeight uint64 // of the last query
}

func newGateway(t *testing.T, target string) *gateway {
	g := &gateway{target: target}
	g.admitted.L = &g.mu
	s := httptest.NewServer(g)
	t.Cleanup(func() { s.CloseClientConnections(); s.Close(); g.upstream.CloseIdleConnections() })
	g.addr = s.Listener.Addr().String()
	return g
}

func (g *gateway) set(f fault, target string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.fault, g.target, g.faulted = f, target, 0
}

func (g *gateway) seen() (faulted int, minHeight uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.faulted, g.minHeight
}

// await returns when the fault has applied to so many requests, or ctx is done.
func (g *gateway) await(ctx context.Context, requests int) {
	defer context.AfterFunc(ctx, func() { g.mu.Lock(); g.admitted.Broadcast(); g.mu.Unlock() })()
	g.mu.Lock()
	defer g.mu.Unlock()
	for g.faulted < requests && ctx.Err() == nil {
		g.admitted.Wait()
	}
}

var kinds = map[string]string{
	"GET status": "status", "POST GetStatus": "status", "POST txs": "submit", "POST SubmitTxs": "submit", "POST GetTx": "lookup",
	"POST query": "query", "POST Query": "query", "GET txs": "stream", "GET blocks": "stream", "POST WatchTxs": "stream", "POST WatchBlocks": "stream",
	"POST FollowTxs": "stream",
}

// exchange is one request, and its answer.
type exchange struct {
	http.ResponseWriter
	request *http.Request
	kind    string
	isRPC   bool
}

// ServeHTTP implements http.Handler.
func (g *gateway) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if r.Method == "PRI" || err != nil { // the preface of HTTP/2
		panic(http.ErrAbortHandler)
	}
	x := exchange{w, r, kinds[r.Method+" "+path.Base(r.URL.Path)], !strings.HasPrefix(r.URL.Path, "/v1/")}
	f, target := g.admit(x, body)
	switch {
	case f.Verdict != nil:
		v := &apipb.TxVerdict{}
		testkit.Must(v, protojson.Unmarshal(f.Verdict, v))
		w.Header().Set("Content-Type", r.Header.Get("Content-Type"))
		w.Write(x.encode(&apipb.SubmitTxsResponse{Verdicts: []*apipb.TxVerdict{v}}))
	case f.Lookup != nil:
		res := &apipb.GetTxResponse{}
		w.Header().Set("Content-Type", r.Header.Get("Content-Type"))
		w.Write(x.encode(testkit.Must(res, protojson.Unmarshal(f.Lookup, res))))
	case f.Code != 0:
		connect.NewErrorWriter().Write(w, r, connect.NewError(f.Code, errors.New(f.Body)))
	case f.Status != 0 && f.Answer == "":
		x.answer(f)
	case f.Answer == "hold":
		<-r.Context().Done()
	default:
		out := testkit.Must(http.NewRequestWithContext(r.Context(), r.Method, "http://"+target+r.URL.RequestURI(), bytes.NewReader(body)))
		if out.Header = r.Header; f.Answer == "no-parameters" {
			out.URL.RawQuery, f.Answer = "", ""
		} else if f.Answer == "no-height" {
			out.URL.RawQuery, f.Answer = regexp.MustCompile(`&from=\d+`).ReplaceAllString(r.URL.RawQuery, ""), ""
		}
		res, err := g.upstream.RoundTrip(out)
		if err != nil {
			panic(http.ErrAbortHandler)
		}
		defer res.Body.Close()
		if f.Answer == "replace" {
			x.answer(f)
		} else {
			x.forward(res, f.Answer)
		}
	}
}

func (x exchange) answer(f fault) {
	if f.Status != http.StatusOK && json.Valid([]byte(f.Body)) {
		x.Header().Set("Content-Type", "application/json")
	}
	x.WriteHeader(f.Status)
	io.WriteString(x, f.Body)
}

// admit notes a request, and returns its fault.
func (g *gateway) admit(x exchange, body []byte) (_ fault, target string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if x.kind == "query" {
		g.minHeight = x.decode(body, &apipb.QueryRequest{}).(*apipb.QueryRequest).MinHeight
	}
	if g.fault.On != nil && !slices.Contains(g.fault.On, x.kind) || g.fault.First && g.faulted > 0 {
		return fault{}, g.target
	}
	g.faulted++
	g.admitted.Broadcast()
	return g.fault, g.target
}

// Write sends at once.
func (x exchange) Write(b []byte) (int, error) {
	defer x.ResponseWriter.(http.Flusher).Flush()
	return x.ResponseWriter.Write(b)
}

func (x exchange) forward(res *http.Response, change string) {
	if change == "bad-gzip" {
		conn, _, _ := http.NewResponseController(x.ResponseWriter).Hijack()
		defer conn.Close()
		io.WriteString(conn, "HTTP/1.1 200 OK\r\nContent-Encoding: gzip\r\n\r\nnot compressed")
		return
	}
	maps.Copy(x.Header(), res.Header)
	if x.Header().Del("Content-Length"); change == "close" {
		x.Header().Set("Connection", "close")
	}
	x.WriteHeader(res.StatusCode)
	if change == "" {
		x.Write(nil)
		io.Copy(x, res.Body)
		return
	}
	message, err := x.firstMessage(bufio.NewReader(res.Body))
	if err != nil || change == "lose" {
		panic(http.ErrAbortHandler)
	}
	switch change {
	case "trickle":
		for ticks := time.Tick(100 * time.Millisecond); x.request.Context().Err() == nil; <-ticks {
			x.Write([]byte(" "))
		}
	case "cut":
		if x.kind == "stream" {
			x.Write(message)
		}
		message = message[:20]
	case "other-ids":
		message = regexp.MustCompile(`[0-9a-f]{64}`).ReplaceAll(message, bytes.Repeat([]byte("1"), 64))
	case "no-result":
		message = x.withoutResult(message)
	case "no-place":
		message = x.withoutPlace(message)
	case "empty":
		message = nil
	}
	x.Write(message)
}

func (x exchange) firstMessage(r *bufio.Reader) ([]byte, error) {
	switch {
	case x.kind != "stream":
		return io.ReadAll(r)
	case !x.isRPC:
		return r.ReadBytes('\n')
	}
	head, err := r.Peek(5) // flags and length
	if err != nil {
		return nil, err
	}
	message := make([]byte, 5+binary.BigEndian.Uint32(head[1:]))
	_, err = io.ReadFull(r, message)
	return message, err
}

func (x exchange) withoutResult(message []byte) []byte {
	if x.kind == "lookup" {
		res := x.decode(message, &apipb.GetTxResponse{}).(*apipb.GetTxResponse)
		res.Result, res.Execution = nil, "unknown"
		return x.encode(res)
	}
	res := x.decode(message, &apipb.SubmitTxsResponse{}).(*apipb.SubmitTxsResponse)
	for _, v := range res.Verdicts {
		v.Result, v.Execution = nil, "unknown"
	}
	return x.encode(res)
}

func (x exchange) withoutPlace(message []byte) []byte {
	if x.kind == "lookup" {
		res := x.decode(message, &apipb.GetTxResponse{}).(*apipb.GetTxResponse)
		return x.encode(&apipb.GetTxResponse{Id: res.Id, Status: res.Status})
	}
	v := x.decode(message, &apipb.SubmitTxsResponse{}).(*apipb.SubmitTxsResponse).Verdicts[0]
	return x.encode(&apipb.SubmitTxsResponse{Verdicts: []*apipb.TxVerdict{{Id: v.Id, Status: v.Status}}})
}

func (x exchange) decode(b []byte, m proto.Message) proto.Message {
	if x.isRPC {
		return testkit.Must(m, proto.Unmarshal(b, m))
	}
	return testkit.Must(m, protojson.Unmarshal(b, m))
}

func (x exchange) encode(m proto.Message) []byte {
	if x.isRPC {
		return testkit.Must(proto.Marshal(m))
	}
	return testkit.Must(codec.Line(m))
}
