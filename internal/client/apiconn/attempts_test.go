package apiconn

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// Without TLS, a request that gets no byte in HTTP/2 is repeated in HTTP/1.1. The refusal of the repetition says nothing of the first attempt.
func TestRefusalSettlesOnlyItsOwnAttempt(t *testing.T) {
	const refusal = `{"code":"unauthenticated"}`
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == "PRI" {
			panic(http.ErrAbortHandler)
		}
		http.Error(w, refusal, http.StatusUnauthorized)
	}))
	t.Cleanup(s.Close)
	c := open(t, s.URL, Config{})
	for _, isRepeated := range []bool{true, false} {
		ctx, attempts := Track(t.Context())
		r, _ := http.NewRequestWithContext(ctx, http.MethodPost, c.URL, strings.NewReader("a"))
		res, err := c.HTTP.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(res.Body)
		if res.Body.Close(); err != nil || string(body) != refusal+"\n" || attempts.InDoubt() != isRepeated {
			t.Errorf("repeated %v: in doubt %v, with the body %q, %v", isRepeated, attempts.InDoubt(), body, err)
		}
	}
}
