package api

import (
	"errors"
	"log/slog"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/api/apipb/apipbconnect"
	"grapevine/block"
	"grapevine/internal/test/testkit"
)

// wantLogLine checks that the log has exactly one line that matches.
func wantLogLine(t *testing.T, log, pattern string) {
	t.Helper()
	if found := regexp.MustCompile(pattern).FindAllString(log, -1); len(found) != 1 {
		t.Errorf("%d lines match %s:\n%s", len(found), pattern, log)
	}
}

func TestEachOperationHasOneLineAlsoWithoutAuthentication(t *testing.T) {
	var log testkit.Buffer
	w := newWorld(t, func(c *Config) {
		c.Logger = slog.New(slog.NewTextHandler(&log, nil))
		c.SetTags = func(set map[string]string, _ []string) (map[string]string, error) { return set, nil }
		c.Tell = func(string, []byte) error { return nil }
	})
	for route, body := range map[string]string{
		apipbconnect.NodeSetTagsProcedure:        `{"set":{"role":"a\nlevel=ERROR msg=forged"}}`,
		apipbconnect.NodeStepDownProcedure:       `{}`,
		apipbconnect.NodeFreezeOrdererProcedure:  `{}`,
		apipbconnect.NodeSubmitRecoveryProcedure: `{"blocks":["bm8gYmxvY2s="]}`,
		"/v1/events":                             `{"name":"deploy","payload":"c2VjcmV0"}`,
	} {
		r := w.request(http.MethodPost, route, body)
		r.Header.Set("Content-Type", "application/json")
		w.do(r)
	}
	change := block.TxFields{Kind: block.KindConfig, Payload: []byte("no change")}.WithSignature(block.Signature{})
	testkit.Must(Dial(w.server.Addr()).Submit(t.Context(), change, w.tx("a payload is no operation")))

	const who = `"? client=anonymous remote=127\.0\.0\.1:\d+ `
	wantLogLine(t, log.String(), `api operation.*SetTags`+who+`set=.* outcome=done`)
	wantLogLine(t, log.String(), `api operation.*POST /v1/events`+who+`name=deploy bytes=6 outcome=done`)
	wantLogLine(t, log.String(), `api operation.*StepDown`+who+`outcome=failed err=.*no orderer`)
	wantLogLine(t, log.String(), `api request refused.*FreezeOrderer`+who+`code=invalid_argument`)
	wantLogLine(t, log.String(), `api request refused.*SubmitRecovery`+who)
	wantLogLine(t, log.String(), `SubmitTxs`+who)
	if strings.Contains(log.String(), "\nlevel=ERROR") {
		t.Errorf("a client has forged a line:\n%s", &log)
	}
}

func TestOnlyARecoveryWithNewBlocksHasALine(t *testing.T) {
	var log testkit.Buffer
	w := newWorld(t, func(c *Config) {
		c.Logger = slog.New(slog.NewTextHandler(&log, nil))
		c.Recovery = &recoveryStub{}
	})
	seal := &block.Seal{Kind: block.SealByAdministrators, Signers: 1, Signatures: make([]block.Signature, 1)}
	known := w.grow(w.tx("one"))
	next := block.New(w.orderer.SignHeader(block.Draft(known.Genesis, block.Limits{}, known.Tip(), 1, w.orderer.Public(), nil)), nil)

	client := Dial(w.server.Addr())
	client.SubmitRecovery(t.Context(), nil) // as a command checks its scope
	for _, b := range []*block.Block{known, next} {
		testkit.NoError(t, client.SubmitRecovery(t.Context(), [][]byte{block.AppendSeal(b.Bytes(), seal)}))
	}

	wantLogLine(t, log.String(), `SubmitRecovery`)
	wantLogLine(t, log.String(), `api operation.* height=2 id=`+next.ID().String()+` outcome=done`)
}

func TestRefusalsNameTheClientAndNoSecret(t *testing.T) {
	w := newSecuredWorld(t, nil)
	w.expect("POST /v1/txs", w.tokens["read"], 403)
	w.expect(getStatus, "a-mistyped-secret", 401)

	log := w.log.String()
	wantLogLine(t, log, `api request refused" route="POST /v1/txs" client="token read" remote=\S+ code=permission_denied`)
	wantLogLine(t, log, `api request refused.* client=anonymous .*code=unauthenticated`)
	if strings.Contains(log, w.tokens["read"]) || strings.Contains(log, "mistyped") {
		t.Errorf("the log has a secret:\n%s", log)
	}
}

func TestFloodOfRefusalsIsCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log testkit.Buffer
		l := &accessLog{log: slog.New(slog.NewTextHandler(&log, nil))}
		for range 1000 {
			l.refusal(requester{}, errors.New(strings.Repeat("long ", 1000)))
		}
		time.Sleep(refusalWindow + time.Second)
		l.refusal(requester{}, errors.New("later"))

		wantLogLine(t, log.String(), `more api requests refused" count=990\n`)
		if lines := strings.Count(log.String(), "\n"); lines != maxRefusalLines+2 || len(log.String()) > 400*lines {
			t.Errorf("the log has %d lines with %d bytes", lines, len(log.String()))
		}
	})
}
