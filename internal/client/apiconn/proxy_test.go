package apiconn

import (
	"context"
	"crypto/tls"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

const remoteNode = "https://node.invalid:9700"

// always selects one proxy for every node.
func always(t *testing.T, proxy string) func(*http.Request) (*url.URL, error) {
	u, err := url.Parse(proxy)
	if err != nil {
		t.Fatal(err)
	}
	return http.ProxyURL(u)
}

func TestOnlyRemoteNodesWithTLSHaveAProxy(t *testing.T) {
	for base, want := range map[string]bool{
		remoteNode: true, "HTTPS://node.invalid": true, "http://node.invalid": false,
		"https://LocalHost:1": false, "https://127.0.0.2:1": false, "https://[::1]:1": false,
	} {
		if got := proxyFor(base, always(t, "http://proxy.invalid")) != nil; got != want {
			t.Errorf("%s has a proxy: %v, want %v", base, got, want)
		}
	}
}

func TestSilentProxyIsGivenUpAndNamed(t *testing.T) {
	for _, scheme := range []string{"http", "https", "socks5"} {
		synctest.Test(t, func(t *testing.T) {
			dial := func(context.Context, string, string) (net.Conn, error) {
				near, far := net.Pipe()
				go io.Copy(io.Discard, far)
				t.Cleanup(func() { far.Close() })
				return near, nil
			}
			c := &http.Client{Timeout: time.Hour}
			c.Transport = newTransport(Config{Dial: dial}, &tls.Config{}, proxyFor(remoteNode, always(t, scheme+"://proxy.invalid:1")))
			start := time.Now()
			if _, err := c.Get(remoteNode); !NotConnected(err) || !strings.Contains(err.Error(), "proxy.invalid:1") || time.Since(start) != connectTimeout {
				t.Errorf("%s: %v after %v, want the proxy's name after %v", scheme, err, time.Since(start), connectTimeout)
			}
		})
	}
}

func TestProxyWithTLSIsVerifiedApartFromTheNode(t *testing.T) {
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodConnect && r.Header.Get("Proxy-Authorization") != "" {
			w.WriteHeader(http.StatusTeapot)
		}
	}))
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	s.StartTLS()
	defer s.Close()
	p := proxyFor(remoteNode, always(t, "https://user:password@"+s.Listener.Addr().String()))
	c := &http.Client{Transport: newTransport(Config{}, &tls.Config{ServerName: "node.invalid"}, p)}
	if _, err := c.Get(remoteNode); !NotConnected(err) || !strings.Contains(err.Error(), "unknown authority") || explainTLS(err, "") != err {
		t.Errorf("an unknown proxy: %v, want an error that does not blame the node's certificate", err)
	}
	p.tls.RootCAs = s.Client().Transport.(*http.Transport).TLSClientConfig.RootCAs
	if _, err := c.Get(remoteNode); !NotConnected(err) || !strings.Contains(err.Error(), "answers 418") {
		t.Errorf("a trusted proxy: %v, want its answer to CONNECT", err)
	}
}
