// Package starting serves the API's address during a slow start. So a supervisor sees that the process is alive, and does not kill it.
//
// This package is for contributors.
package starting

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"

	"golang.org/x/net/netutil"

	"grapevine/internal/api/access"
)

const (
	// slowStart is the time after which a start counts as slow. During a faster one, a client had better wait for the API.
	slowStart = 500 * time.Millisecond
	// maxConns and timeout bound what clients cost during a start.
	maxConns = 64
	timeout  = 2 * time.Second
)

// Step is a step of a node's start that may take long.
type Step struct {
	API    string // the address; empty: the node has no API
	Access access.Settings
	Dir    string // the home
	Logger *slog.Logger

	Doing  func(secured bool) string // what the node does; an API that is secured should tell strangers little
	OnSlow func()                    // optional
}

// Answer serves the API's address from the time when the step is slow, until stop is called. It returns an error if the API's certificate
// cannot be read.
func (s Step) Answer() (stop func(), err error) {
	var tlsConfig *tls.Config
	var secured bool
	if s.API != "" {
		if tlsConfig, secured, err = access.Preview(s.Access, s.Dir); err != nil {
			return nil, err
		}
	}

	server := &http.Server{
		Handler:        http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { answer(w, r, s.Doing(secured)) }),
		Protocols:      new(http.Protocols),
		MaxHeaderBytes: 32 << 10,
		ReadTimeout:    timeout,
		WriteTimeout:   timeout,
		ErrorLog:       slog.NewLogLogger(s.Logger.Handler(), slog.LevelDebug),
	}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetHTTP2(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	server.SetKeepAlivesEnabled(false)

	done := make(chan struct{})
	timer := time.AfterFunc(slowStart, func() {
		defer close(done)
		if s.OnSlow != nil {
			s.OnSlow()
		}
		if s.API == "" {
			return
		}
		if l, err := net.Listen("tcp", s.API); err == nil { // otherwise the API reports the error when it opens
			server.Serve(access.Listen(netutil.LimitListener(l, maxConns), tlsConfig)) // closes the listener, also after server.Close
		}
	})
	return func() {
		if !timer.Stop() {
			server.Close()
			<-done
		}
	}, nil
}

// answer answers /healthz with "ok", and all other requests with the status 503. It does not check the host, the origin or the
// credentials of a request, and so tells nothing about the node.
func answer(w http.ResponseWriter, r *http.Request, doing string) {
	reason := "the node is starting: " + doing
	switch r.URL.Path {
	case "/healthz":
		fmt.Fprintln(w, "ok")
	case "/readyz":
		http.Error(w, reason, http.StatusServiceUnavailable)
	default:
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("Retry-After", "1")
		w.WriteHeader(http.StatusServiceUnavailable)
		json.NewEncoder(w).Encode(map[string]string{"code": "unavailable", "message": reason})
	}
}
