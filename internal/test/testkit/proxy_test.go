package testkit

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestBufferedRequestIsReadableAfterTheResponseBegins(t *testing.T) {
	echoLate := func(w http.ResponseWriter, r *http.Request) {
		http.NewResponseController(w).Flush()
		io.Copy(w, r.Body)
	}
	server := httptest.NewServer(BufferRequests(http.HandlerFunc(echoLate)))
	defer server.Close()

	res := Must(server.Client().Post(server.URL, "text/plain", strings.NewReader("request")))
	defer res.Body.Close()
	if got := string(Must(io.ReadAll(res.Body))); got != "request" {
		t.Errorf("the handler has read %q, want the whole request", got)
	}
}
