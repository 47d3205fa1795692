package apiconn

import (
	"io"
	"net/http"
	"strings"
	"testing"
)

// lateReader reads a request's body only after a repetition has been made, as net/http can after an early answer.
type lateReader struct{ repeatedBody string }

func (l *lateReader) RoundTrip(r *http.Request) (*http.Response, error) {
	again := repeated(r)
	io.ReadAll(r.Body)
	body, err := io.ReadAll(again.Body)
	l.repeatedBody = string(body)
	return &http.Response{}, err
}

func TestRepeatedRequestHasItsWholeBody(t *testing.T) {
	shared, next := strings.NewReader("body"), &lateReader{}
	r, _ := http.NewRequest(http.MethodPost, "http://node/", shared)
	r.GetBody = func() (io.ReadCloser, error) { // like that of Connect
		_, err := shared.Seek(0, io.SeekStart)
		return io.NopCloser(shared), err
	}
	if _, err := (&authenticator{base: "http://node", next: next}).RoundTrip(r); err != nil || next.repeatedBody != "body" {
		t.Errorf("the repetition has the body %q: %v", next.repeatedBody, err)
	}
}
