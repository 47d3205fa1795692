package failover

import (
	"context"
	"fmt"
	"net/http/httptest"
	"regexp"
	"testing"

	"connectrpc.com/connect"

	"grapevine/api"
	"grapevine/api/apipb"
	"grapevine/api/apipb/apipbconnect"
	"grapevine/block"
	"grapevine/internal/client/apicall"
	"grapevine/internal/text/refusal"
)

// scripted is a node that gives the answers of a list to look-ups, and then repeats the last one.
type scripted struct {
	apipbconnect.UnimplementedNodeHandler
	answers chan *apipb.GetTxResponse
	last    *apipb.GetTxResponse
	status  *apipb.GetStatusResponse
	code    refusal.Code // with which it refuses submissions
}

func (s scripted) SubmitTxs(context.Context, *connect.Request[apipb.SubmitTxsRequest]) (*connect.Response[apipb.SubmitTxsResponse], error) {
	return connect.NewResponse(&apipb.SubmitTxsResponse{Verdicts: []*apipb.TxVerdict{{Status: api.StatusRefused, Code: string(s.code)}}}), nil
}

func (s scripted) GetTx(context.Context, *connect.Request[apipb.GetTxRequest]) (*connect.Response[apipb.GetTxResponse], error) {
	select {
	case answer := <-s.answers:
		return connect.NewResponse(answer), nil
	default:
		return connect.NewResponse(s.last), nil
	}
}

func (s scripted) GetStatus(context.Context, *connect.Request[apipb.GetStatusRequest]) (*connect.Response[apipb.GetStatusResponse], error) {
	return connect.NewResponse(s.status), nil
}

// A transaction is called expired only if the node has searched every block that could have it, since its payload is then signed again.
// This one was signed at height 10, and expires at height 20.
func TestAwait(t *testing.T) {
	type answers = []*apipb.GetTxResponse
	committed, earlier := &apipb.GetTxResponse{Status: api.StatusCommitted, Height: 15}, &apipb.GetTxResponse{Status: api.StatusUnknown}
	missing := func(status string, from, to uint64) *apipb.GetTxResponse {
		return &apipb.GetTxResponse{Status: status, KnownFrom: from, KnownTo: to}
	}
	for name, c := range map[string]struct {
		answers      answers
		base, height uint64 // in the status of an earlier release
		want         string
		code         refusal.Code
	}{
		"committed":                     {answers: answers{{Status: api.StatusPending}, committed}, want: "{15  false}"},
		"another node behind a proxy":   {answers: answers{missing(api.StatusUnknown, 1, 19), committed}, want: "{15  false}"},
		"expired":                       {answers: answers{missing(api.StatusUnknown, 1, 20)}, want: "submit it again false"},
		"expired at a pruned node":      {answers: answers{missing(api.StatusUndetermined, 11, 20)}, code: refusal.Expired, want: "submit it again false"},
		"pruned after a recovery":       {answers: answers{missing(api.StatusUndetermined, 11, 20)}, code: refusal.Undetermined, want: "not known below height 11"},
		"pruned meanwhile":              {answers: answers{missing(api.StatusUndetermined, 12, 30)}, want: "{0  false} transaction .* not known below height 12"},
		"dropped":                       {answers: answers{{Status: api.StatusUnknown, KnownFrom: 1, Code: "too_large", Reason: "lowered"}}, want: "lowered; another peer.* true"},
		"earlier release, not expired":  {answers: answers{earlier, earlier, committed}, base: 1, height: 19, want: "{15  false}"},
		"earlier release, just in time": {answers: answers{earlier, committed}, base: 1, height: 20, want: "{15  false}"},
		"earlier release, expired":      {answers: answers{earlier}, base: 1, height: 20, want: "submit it again false"},
		"earlier release, pruned":       {answers: answers{earlier}, base: 12, height: 30, want: "not known below height 12"},
	} {
		node := scripted{
			answers: make(chan *apipb.GetTxResponse, len(c.answers)), last: c.answers[len(c.answers)-1],
			status: &apipb.GetStatusResponse{Base: c.base, Height: c.height}, code: c.code,
		}
		for _, answer := range c.answers {
			node.answers <- answer
		}
		_, handler := apipbconnect.NewNodeHandler(node)
		server := httptest.NewServer(handler)
		client := One(apicall.Of(api.Dial(server.URL)))
		outcome, err := client.AwaitOne(t.Context(), Signed{block.TxFields{Expiry: 20}.WithSignature(block.Signature{}), 10})
		if got := fmt.Sprintf("{%d %s %v} %v", outcome.Height, outcome.Reason, outcome.Dropped, err); !regexp.MustCompile(c.want).MatchString(got) {
			t.Errorf("%s: the outcome is %s, want %s", name, got, c.want)
		}
		client.Close()
		server.Close()
	}
}

// The last blocks of a halted node may be left out of the chain, so they prove no expiry.
func TestAwaitAtAHaltedNode(t *testing.T) {
	_, handler := apipbconnect.NewNodeHandler(scripted{
		last:   &apipb.GetTxResponse{Status: api.StatusUnknown, KnownFrom: 1, KnownTo: 20},
		status: &apipb.GetStatusResponse{Height: 20, Halted: "two blocks at height 19"},
	})
	server := httptest.NewServer(handler)
	defer server.Close()
	client := One(apicall.Of(api.Dial(server.URL)))
	defer client.Close()
	if outcome, err := client.AwaitOne(t.Context(), Signed{block.TxFields{Expiry: 20}.WithSignature(block.Signature{}), 10}); err != nil || !outcome.Dropped {
		t.Errorf("the outcome is %+v, %v: want it in doubt", outcome, err)
	}
}
