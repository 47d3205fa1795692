package api

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// A password in the address reaches the proxy, and appears in no error, also if the address is no valid URL.
func TestPasswordIsSentAndNeverShown(t *testing.T) {
	sent := make(chan string, 1)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if user, password, _ := r.BasicAuth(); r.Method == http.MethodPost { // not the preface of HTTP/2
			sent <- user + " " + password + " " + strings.TrimSuffix(r.URL.Path, "/grapevine.v1.Node/GetStatus")
		}
		w.WriteHeader(http.StatusBadGateway)
	}))
	defer proxy.Close()
	host := proxy.Listener.Addr().String()
	for addr, want := range map[string]string{
		"http://bob:s3cret@" + host:           "bob s3cret ",
		"bob:s3cret@" + host + "/":            "bob s3cret ",
		"http://bob:s3cret%21@" + host:        "bob s3cret! ",
		"http://bob:s3cret/%#@" + host:        "bob s3cret/%# ",
		"http://bob:a@s3cret@" + host + "/a@": "bob a@s3cret /a@",
		"http://" + host + "/a@b":             "  /a@b",
		"http://bob:s3cret@" + host + ":x y":  "",
		"http://bob:/s3cret@" + host:          "bob /s3cret ",
		"http://b.b:12/s3cret@" + host:        "b.b 12/s3cret ",
		"bob://s3cret@" + host:                "bob //s3cret ",
		"http://bob:a@b/s3cret@" + host:       "bob a@b/s3cret ",
	} {
		c := Dial(addr)
		if !strings.HasPrefix(c.conn.URL, "http://"+host) || strings.Contains(c.Addr(), "s3cret") {
			t.Errorf("%s is shown as %s, and leads to %s", addr, c.Addr(), c.conn.URL)
			continue
		}
		_, err := c.Status(t.Context())
		if c.Close(); err == nil || strings.Contains(err.Error()+c.Addr(), "s3cret") || !strings.Contains(err.Error(), host) {
			t.Errorf("%s is shown as %s, and in the error %v", addr, c.Addr(), err)
		}
		got := ""
		if len(sent) > 0 {
			got = <-sent
		}
		if got != want {
			t.Errorf("for %s the proxy got %q, want %q", addr, got, want)
		}
	}
}
