package api

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/pprof"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"grapevine/api/apipb/apipbconnect"
	"grapevine/api/codec"
	"grapevine/internal/api/access"
	"grapevine/web"
)

// Server is the API of a node.
type Server struct {
	cfg      Config
	network  string // the ID of the genesis
	listener *connLimiter
	cookie   cookie
	mux      *router
	http     http.Server
	errors   *connect.ErrorWriter
	reads    *limiter                 // like bodies, for clients without the scope submit
	bodies   *limiter                 // limits the memory for the bodies of requests
	large    *limiter                 // limits the memory for answers of more than maxSmallAnswer bytes
	small    *limiter                 // limits the memory for other answers
	streams  *limiter                 // limits the number of open streams
	scrapes  *limiter                 // limits the number of running requests for /metrics
	hosts    atomic.Pointer[[]string] // Config.Hosts, or the argument of the last call of SetHosts
	stopping context.Context          // done at shutdown, which ends all streams
	stop     func()                   // cancels stopping

	authority *access.Authority
	hasTLS    bool
	guesses   access.Guesses
	accessLog accessLog
	running   sync.Map // its keys are of the type *runningRequest
}

// Listen opens the API's socket. The server answers requests only after Run is called.
func Listen(cfg Config) (*Server, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	cfg = cfg.withDefaults()
	l := cfg.Listener
	if l == nil {
		var err error
		if l, err = cfg.openSocket(); err != nil {
			return nil, err
		}
	}
	s := &Server{
		cfg:     cfg,
		network: cfg.Genesis.ID().String(),
		errors:  connect.NewErrorWriter(),
		bodies:  cfg.newMemoryLimiter(maxRequestMemory, 0),
		reads:   cfg.newMemoryLimiter(maxRequestMemory, 0),
		large:   cfg.newMemoryLimiter(maxLargeAnswers, leastLargeAnswers),
		small:   cfg.newMemoryLimiter(maxSmallAnswers, 0),
		streams: newLimiter(maxStreams),
		scrapes: newLimiter(maxScrapes),
	}
	s.accessLog.log = cfg.Logger
	s.listener = newConnLimiter(l, s.newQueue())

	var err error
	if s.authority, err = access.Open(access.Settings(cfg.Access), cfg.Dir, cfg.Logger, s.reconsider); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	s.hasTLS = cfg.Access.CertFile != ""
	s.warnOfExposure()
	if cfg.Dir != "" {
		if s.cookie, err = writeCookie(cfg.Dir, s.Addr()); err != nil { // the node has to start on a full disk, to make room
			cfg.Logger.Warn("cannot write the API's cookie file: peer ledger prune is refused until the next start", "err", err)
		}
	}
	s.hosts.Store(&cfg.Hosts)
	s.stopping, s.stop = context.WithCancel(context.Background())
	s.mux = s.routes()
	s.http = http.Server{
		ConnContext:       contextOfConn,
		ConnState:         s.listener.connState,
		Handler:           s.guard(s.mux),
		ReadHeaderTimeout: headerTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    32 << 10,
		ErrorLog:          slog.NewLogLogger(cfg.Logger.Handler(), slog.LevelDebug),
		Protocols:         new(http.Protocols),
		HTTP2: &http.HTTP2Config{
			MaxConcurrentStreams: maxPerConn,
			SendPingTimeout:      idleTimeout,
			WriteByteTimeout:     cfg.Stall,
		},
	}
	s.http.Protocols.SetHTTP1(true)
	s.http.Protocols.SetHTTP2(true)
	s.http.Protocols.SetUnencryptedHTTP2(true)
	return s, nil
}

// CheckListen returns an error if an address is not host:port. Unless public is set, it has to be a
// loopback address.
func CheckListen(address string, public bool) error {
	_, err := Config{Listen: address, Public: public}.address()
	return err
}

// address parses and checks the address to listen on.
func (c Config) address() (*net.TCPAddr, error) {
	addr, err := net.ResolveTCPAddr("tcp", c.Listen)
	if err != nil {
		return nil, fmt.Errorf("api address %q: %w: want host:port", c.Listen, err)
	}
	if !addr.IP.IsLoopback() && !c.Public {
		return nil, fmt.Errorf("api address %q is not on loopback: listen on 127.0.0.1, or allow access from the network with --api-public", c.Listen)
	}
	return addr, nil
}

// openSocket opens the socket at Config.Listen.
func (c Config) openSocket() (net.Listener, error) {
	addr, err := c.address()
	if err != nil {
		return nil, err
	}
	l, err := net.ListenTCP("tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("opening the api: %w: is another node running? choose another port with --api", err)
	}
	return l, nil
}

// Addr returns the address that the API listens on.
func (s *Server) Addr() string { return s.listener.Addr().String() }

// SetHosts replaces Config.Hosts for future requests.
func (s *Server) SetHosts(hosts []string) error {
	if err := CheckHosts(hosts); err != nil {
		return err
	}
	s.hosts.Store(new(slices.Clone(hosts)))
	return nil
}

// Close removes the cookie file, and closes the socket of a server whose Run was never called.
func (s *Server) Close() error {
	err := s.listener.Close()
	if errors.Is(err, net.ErrClosed) { // Run has already closed the socket
		err = nil
	}
	return errors.Join(err, s.cookie.remove())
}

// Run serves requests until ctx is done. Then it accepts no more connections, ends the streams, waits
// up to Config.Grace for other requests, and returns nil. It must be called only once.
func (s *Server) Run(ctx context.Context) error {
	var shutdown sync.WaitGroup
	served := make(chan struct{}) // closed when Serve has returned
	shutdown.Go(func() {
		select {
		case <-ctx.Done():
			s.shutdown(context.WithoutCancel(ctx))
		case <-served:
			s.stop()
		}
	})
	defer s.watchAccess()()
	err := s.http.Serve(access.Listen(s.listener, s.authority.TLS()))
	close(served)
	shutdown.Wait()
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return fmt.Errorf("serving the api: %w", err)
}

// watchAccess polls the files of Config.Access until the server stops. The function that it returns waits for that, unless the disk hangs.
func (s *Server) watchAccess() (wait func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		s.authority.Run(s.stopping)
	}()
	return func() {
		select {
		case <-done:
		case <-time.After(s.cfg.Grace):
		}
	}
}

// shutdown ends all streams, and waits up to Config.Grace for other requests.
func (s *Server) shutdown(ctx context.Context) {
	s.stop()
	ctx, cancel := context.WithTimeout(ctx, s.cfg.Grace)
	defer s.accessLog.summarize()
	var closing sync.WaitGroup
	defer closing.Wait()
	defer cancel()
	closing.Go(func() { s.listener.closeIdle(ctx) })
	if err := s.http.Shutdown(ctx); err != nil {
		s.cfg.Logger.Warn("api requests cut off at shutdown", "after", s.cfg.Grace)
		s.http.Close()
	}
	s.awaitOperations(ctx)
}

// openStream counts a stream until done is called. It returns an error if there are too many streams.
func (s *Server) openStream(ctx context.Context) (done func(), err error) {
	l := s.streams.open(budgetOf(ctx).body.address)
	if l.tryAcquire(1) {
		return l.release, nil
	}
	l.release()
	s.cfg.OnRefusal("too_many_streams")
	return nil, connect.NewError(connect.CodeResourceExhausted, fmt.Errorf(
		"too many open streams: the maximum is %d in total, and %d from one address: close one first", s.streams.size, l.source.size))
}

// metrics returns the handler for /metrics. It limits the number of concurrent requests, since collecting the metrics
// takes time.
func (s *Server) metrics() http.HandlerFunc {
	handler := promhttp.HandlerFor(s.cfg.Gatherer, promhttp.HandlerOpts{DisableCompression: true})
	return func(w http.ResponseWriter, r *http.Request) {
		budget := budgetOf(r.Context())
		l := s.scrapes.open(budget.body.address)
		defer l.release()
		if !l.tryAcquire(1) {
			s.refuse(w, r, budget.busyError("readers of /metrics"))
			return
		}
		handler.ServeHTTP(w, r)
	}
}

func (s *Server) routes() *router {
	mux := &router{ServeMux: http.NewServeMux()}
	n := &node{
		cfg: s.cfg, accessLog: &s.accessLog, openStream: s.openStream, stopping: s.stopping,
		waiting: s.cfg.newMemoryLimiter(maxWaiting, 0), proving: newLimiter(maxProving), scans: newScanLimiter(),
	}
	_, methods := apipbconnect.NewNodeHandler(n,
		connect.WithCodec(codec.JSON{}),
		connect.WithCodec(codec.Proto{}),
		connect.WithConditionalHandlerOptions(func(method connect.Spec) []connect.HandlerOption {
			return []connect.HandlerOption{connect.WithReadMaxBytes(maxRequest(method.Procedure))}
		}),
		connect.WithCompression("gzip", nil, nil), // disabled, since transactions and blocks are hardly compressible
	)
	for _, name := range procedures() {
		mux.Handle(name, methods)
	}
	s.handleReflection(mux)
	s.handlePages(mux, n)
	s.handleGateway(mux, n)
	web.Handle(mux.ServeMux)
	mux.HandleFunc("GET /metrics", s.metrics())
	mux.HandleFunc("GET /debug/pprof/", pprof.Index)
	mux.HandleFunc("GET /debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("GET /debug/pprof/trace", pprof.Trace)
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintln(w, "ok")
	})
	mux.HandleFunc("GET /readyz", s.serveReady)
	return mux
}
