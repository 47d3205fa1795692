package api

import (
	"context"
	"net/http"
	"time"

	"connectrpc.com/connect"
)

// heartbeatInterval is the maximum time without data on a stream. Nginx and most load balancers close a connection
// after a minute without data, and some after half a minute.
const heartbeatInterval = 20 * time.Second

// withHeartbeats calls wait until it succeeds or fails. After each heartbeatInterval it interrupts wait by the context,
// calls beat, and calls wait again. If beat is nil, there are no heartbeats.
func withHeartbeats(ctx context.Context, beat func() error, wait func(context.Context) error) error {
	if beat == nil {
		return wait(ctx)
	}
	for {
		limited, cancel := context.WithTimeout(ctx, heartbeatInterval)
		err := wait(limited)
		interrupted := err != nil && limited.Err() != nil && ctx.Err() == nil
		cancel()
		if !interrupted {
			return err
		}
		if err := beat(); err != nil {
			return err
		}
	}
}

// disableProxyBuffering tells nginx to forward the data of an answer at once. Otherwise nginx would wait for a few
// kilobytes, so that the last blocks of a stream would not arrive.
func disableProxyBuffering(h http.Header) { h.Set("X-Accel-Buffering", "no") }

// prepareStream returns the functions that send a stream's headers, and an empty message as a heartbeat. Without heartbeats, beat is nil.
func prepareStream[M any](stream *connect.ServerStream[M], heartbeats bool) (start, beat func() error) {
	disableProxyBuffering(stream.ResponseHeader())
	if heartbeats {
		beat = func() error { return stream.Send(new(M)) }
	}
	return func() error { return stream.Send(nil) }, beat
}
