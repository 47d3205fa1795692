package apiconn

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// No case opens a connection.
func TestSchemeFollowsTheCredentials(t *testing.T) {
	token, pin := Config{Token: "s3cret"}, Config{Fingerprint: strings.Repeat("ab", 32)}
	for _, c := range []struct {
		addr string
		cfg  Config
		want string // the URL, or a part of the error
	}{
		{"node.example:1", Config{}, "http://node.example:1"},
		{"127.0.0.1:1", token, "http://127.0.0.1:1"},
		{"http://localhost:1/", token, "http://localhost:1"},
		{"[::1]:1", token, "http://[::1]:1"},
		{"node.example:1", token, "https://node.example:1"},
		{"localhost.example:1", token, "https://localhost.example:1"},
		{"127.0.0.1:1", pin, "https://127.0.0.1:1"},
		{"node.example:1", Config{Token: "s3cret", AllowCleartext: true}, "http://node.example:1"},
		{"http://node.example:1", token, "clear text"},
		{"HTTP://192.0.2.1:1", token, "clear text"},
		{"http://127.0.0.1:1", pin, "has no TLS"},
		{"https://a:s3cret@node.example", token, "only one of them"},
		{"127.0.0.1:1", Config{Token: "s3cret\nx"}, "not printable"},
		{"127.0.0.1:1", Config{Fingerprint: "s3cret"}, "64 hexadecimal digits"},
		{"127.0.0.1:1", Config{KeyFile: "a.key"}, "no client certificate"},
	} {
		conn, err := New(c.addr, c.cfg)
		if err == nil && conn.URL != c.want {
			t.Errorf("%s, %+v: the URL is %s, want %s", c.addr, c.cfg, conn.URL, c.want)
		}
		if err != nil && (strings.Contains(c.want, "://") || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "s3cret")) {
			t.Errorf("%s, %+v: %v, want %s", c.addr, c.cfg, err, c.want)
		}
	}
}

func TestServerIsVerifiedBeforeItGetsTheToken(t *testing.T) {
	tokens := make(chan string, 1)
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { tokens <- r.Header.Get("Authorization") }))
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	s.StartTLS()
	t.Cleanup(s.Close)
	ca := filepath.Join(t.TempDir(), "ca.crt")
	if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	right, wrong := Fingerprint(s.Certificate().Raw), strings.Repeat("ab", 32)
	for _, c := range []struct {
		cfg  Config
		want string // a part of the error; "": none
	}{
		{Config{CAFile: ca}, ""},
		{Config{Fingerprint: right}, ""},
		{Config{Fingerprint: wrong + ", SHA256:" + strings.ToUpper(right[:2]+":"+right[2:])}, ""},
		{Config{}, "--tls-ca"},
		{Config{Fingerprint: wrong}, "has the fingerprint " + right},
		{Config{CAFile: ca, Fingerprint: wrong}, "not the pinned one"},
	} {
		c.cfg.Token = "s3cret"
		res, err := open(t, s.URL, c.cfg).HTTP.Get(s.URL)
		if err == nil {
			res.Body.Close()
			if got := <-tokens; got != "Bearer s3cret" || c.want != "" {
				t.Errorf("%+v: the server got %q", c.cfg, got)
			}
		} else if c.want == "" || !strings.Contains(err.Error(), c.want) || len(tokens) > 0 {
			t.Errorf("%+v: %v, want %q", c.cfg, err, c.want)
		}
	}
}

func TestAdviceFitsTheCauseOfAFailedVerification(t *testing.T) {
	hour := time.Now().Add(time.Hour)
	for want, err := range map[string]error{
		"use a host name":    x509.HostnameError{Certificate: &x509.Certificate{DNSNames: []string{"node.example"}}, Host: "node"},
		"to renew":           x509.CertificateInvalidError{Cert: &x509.Certificate{NotBefore: hour}, Reason: x509.Expired},
		"ca.crt has neither": x509.UnknownAuthorityError{},
	} {
		got := explainTLS(&tls.CertificateVerificationError{Err: err}, "ca.crt")
		if !errors.Is(got, ErrTLS) || !strings.Contains(got.Error(), want) || strings.Contains(got.Error(), "--tls-ca") {
			t.Errorf("got %v, want %q", got, want)
		}
	}
}

func TestTokenGoesToNoOtherServer(t *testing.T) {
	other := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the other server got a request") }))
	t.Cleanup(other.Close)
	s := httptest.NewServer(http.RedirectHandler(other.URL, http.StatusTemporaryRedirect))
	t.Cleanup(s.Close)
	c := open(t, s.URL, Config{Token: "s3cret"})
	for url, want := range map[string]string{s.URL: "redirects to " + other.URL, other.URL: "sends nothing to"} {
		if _, err := c.HTTP.Get(url); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", url, err, want)
		}
	}
}

func TestCookieFitsOnlyItsListener(t *testing.T) {
	for pair, want := range map[[2]string]bool{
		{"127.0.0.1:1", "127.0.0.1:1"}: true,
		{"[::]:1", "127.0.0.1:1"}:      true,
		{"0.0.0.0:1", "127.0.0.1:1"}:   true,
		{"0.0.0.0:1", "[::1]:1"}:       false,
		{"127.0.0.1:1", "127.0.0.2:1"}: false,
		{"[::]:1", "127.0.0.1:2"}:      false,
		{"", ""}:                       false,
	} {
		if got := listensOn(pair[0], pair[1]); got != want {
			t.Errorf("listensOn%q is %v", pair, got)
		}
	}
}
