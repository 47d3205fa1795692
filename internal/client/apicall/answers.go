package apicall

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"connectrpc.com/connect"

	"grapevine/internal/client/apiconn"
)

// NetworkHeader has the ID of the genesis, in every answer to a client that may read. Release 0.4.0 and earlier ones do not send it.
const NetworkHeader = "Grapevine-Network"

// Checks are what a client requires of each HTTP response. WithChecks attaches them to a request's context.
type Checks struct {
	// Network returns an error for the ID of a network whose answers must not be read. Optional.
	Network func(id string) error
	// Silence is the longest wait for the next byte, after which the error matches apiconn.ErrSilent. Zero means no limit.
	Silence time.Duration
}

type checksKey struct{}

// WithChecks returns a context whose requests fail unless their answers pass the checks.
func WithChecks(ctx context.Context, c Checks) context.Context {
	return context.WithValue(ctx, checksKey{}, c)
}

// checkingClient applies the Checks of each request's context.
type checkingClient struct{ next *http.Client }

// Do implements connect.HTTPClient.
func (c checkingClient) Do(r *http.Request) (*http.Response, error) {
	checks, _ := r.Context().Value(checksKey{}).(Checks)
	res, err := c.send(r, checks.Silence)
	if err != nil {
		return nil, err
	}
	if id := res.Header.Get(NetworkHeader); id != "" && checks.Network != nil {
		err = checks.Network(id)
	} else if code := proxyRefusals[res.StatusCode]; code != 0 && res.Header.Get("Content-Type") != "application/json" {
		err = connect.NewError(code, errors.New(res.Status))
	}
	if err != nil {
		res.Body.Close()
		return nil, err
	}
	return res, nil
}

// proxyRefusals has codes for the refusals of proxies that connect would report like a failure that a retry may cure.
var proxyRefusals = map[int]connect.Code{
	http.StatusBadRequest: connect.CodeFailedPrecondition, http.StatusMethodNotAllowed: connect.CodeUnimplemented,
	http.StatusRequestEntityTooLarge: connect.CodeOutOfRange,
}

func (c checkingClient) send(r *http.Request, silence time.Duration) (*http.Response, error) {
	if silence == 0 {
		return c.next.Do(r)
	}
	ctx, cancel := context.WithCancelCause(r.Context())
	body := &timedBody{ctx: ctx, cancel: cancel, silence: silence}
	timer := body.startTimer()
	res, err := c.next.Do(r.WithContext(ctx))
	if timer.Stop(); err != nil {
		defer cancel(nil)
		return nil, body.explain(err)
	}
	body.ReadCloser, res.Body = res.Body, body
	return res, nil
}

// timedBody ends its request if a read takes too long. The time between reads does not count, since the reader causes it.
type timedBody struct {
	io.ReadCloser
	ctx     context.Context
	cancel  context.CancelCauseFunc
	silence time.Duration
}

func (b *timedBody) startTimer() *time.Timer {
	return time.AfterFunc(b.silence, func() { b.cancel(fmt.Errorf("it %w within %v", apiconn.ErrSilent, b.silence)) })
}

// Read implements io.Reader.
func (b *timedBody) Read(p []byte) (int, error) {
	defer b.startTimer().Stop()
	n, err := b.ReadCloser.Read(p)
	return n, b.explain(err)
}

// Close implements io.Closer.
func (b *timedBody) Close() error {
	defer b.cancel(nil)
	return b.ReadCloser.Close()
}

func (b *timedBody) explain(err error) error {
	if cause := context.Cause(b.ctx); err != nil && errors.Is(cause, apiconn.ErrSilent) {
		return cause
	}
	return err
}
