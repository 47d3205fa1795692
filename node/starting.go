package node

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
	// maxStartingConns and startingTimeout bound what clients cost during a start.
	maxStartingConns = 64
	startingTimeout  = 2 * time.Second
)

// answerWhileStarting serves the API's address during a slow start, until stop is called. So a supervisor sees that the process is alive, and
// does not kill it. It returns an error if the API's certificate cannot be read.
func (n *Node) answerWhileStarting() (stop func(), err error) {
	var tlsConfig *tls.Config
	var secured bool
	if n.cfg.API != "" {
		if tlsConfig, secured, err = access.Preview(access.Settings(n.cfg.APIAccess), n.cfg.Dir); err != nil {
			return nil, err
		}
	}
	server := &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { n.answerStarting(w, r, secured) }), Protocols: new(http.Protocols), MaxHeaderBytes: 32 << 10,
		ReadTimeout: startingTimeout, WriteTimeout: startingTimeout, ErrorLog: slog.NewLogLogger(n.cfg.Logger.Handler(), slog.LevelDebug),
	}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetHTTP2(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	server.SetKeepAlivesEnabled(false)
	done := make(chan struct{})
	timer := time.AfterFunc(slowStart, func() {
		defer close(done)
		n.cfg.Logger.Info("opening the ledger and the journal", "dir", n.cfg.Dir)
		if n.cfg.API == "" {
			return
		}
		if l, err := net.Listen("tcp", n.cfg.API); err == nil { // otherwise openAPI reports the error
			server.Serve(access.Listen(netutil.LimitListener(l, maxStartingConns), tlsConfig)) // closes the listener, also after server.Close
		}
	})
	return func() {
		if !timer.Stop() {
			server.Close()
			<-done
		}
	}, nil
}

// answerStarting answers /healthz with "ok", and all other requests with the status 503. It does not check the host, the origin or the
// credentials of a request, and so tells nothing about the node.
func (n *Node) answerStarting(w http.ResponseWriter, r *http.Request, secured bool) {
	reason := "the node is starting: it opens its ledger"
	if n.disk.Err() != nil && !secured {
		reason += ", and its disk does not answer"
	}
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
