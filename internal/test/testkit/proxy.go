package testkit

import (
	"bytes"
	"io"
	"net/http"
)

// BufferRequests reads a whole request before it passes it to a reverse proxy, as nginx does by default. Go's HTTP/1 server
// closes the request's body when the response begins. A proxy that is still reading the body then aborts the response.
func BufferRequests(proxy http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			panic(http.ErrAbortHandler)
		}

		buffered := r.Clone(r.Context())
		buffered.Body = io.NopCloser(bytes.NewReader(body))
		proxy.ServeHTTP(w, buffered)
	})
}
