package api

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"

	"grapevine/api/apipb/apipbconnect"
	"grapevine/block"
)

func TestStepDownIsForTheOperatorAndReportsItsOutcome(t *testing.T) {
	for name, tt := range map[string]struct {
		public, restricted bool
		err                error
		want               string
	}{
		"done":       {want: `"leader":"12D3`},
		"public":     {public: true, want: "changes no leader"},
		"restricted": {restricted: true, want: "permission_denied"},
		"no quorum":  {err: context.DeadlineExceeded, want: "deadline_exceeded"},
		"no orderer": {err: errors.New("no orderer"), want: "failed_precondition"},
	} {
		w := newWorld(t, func(c *Config) {
			c.Public, c.Restricted = tt.public, tt.restricted
			c.StepDown = func(context.Context) (block.PublicKey, error) { return block.PublicKey{1}, tt.err }
		})
		r := w.request(http.MethodPost, apipbconnect.NodeStepDownProcedure, `{}`)
		r.Header.Set("Content-Type", "application/json")
		if status, answer := w.do(r); !strings.Contains(answer, tt.want) {
			t.Errorf("%s: status %d, %s; want %s", name, status, answer, tt.want)
		}
	}
}
