package apicall

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"grapevine/internal/client/apiconn"
)

func TestContextHasEndedWhenTheNodeReportsItsDeadline(t *testing.T) {
	for _, c := range []struct {
		early time.Duration
		code  connect.Code
		ended bool
	}{
		{time.Millisecond, connect.CodeDeadlineExceeded, true},
		{time.Millisecond, connect.CodeUnavailable, false},
		{30 * time.Second, connect.CodeDeadlineExceeded, false}, // a time-out of the node's own
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			_, err := Call(ctx, &Node{Conn: &apiconn.Conn{}}, func(context.Context, *connect.Request[int]) (*connect.Response[int], error) {
				time.Sleep(time.Minute - c.early)
				return nil, connect.NewError(c.code, errors.New("given up"))
			}, new(int))
			if ended := ctx.Err() != nil; err == nil || ended != c.ended {
				t.Errorf("%v, %v before the deadline: got error %v and ended %v, want an error and %v", c.code, c.early, err, ended, c.ended)
			}
		})
	}
}
