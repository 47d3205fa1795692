package local

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"grapevine/genesis"
	"grapevine/internal/files/homefile"
	"grapevine/internal/text/actionlog"
	"grapevine/internal/text/suggest"
	"grapevine/testnet/report"
)

// Config configures a network for Up and Begin.
type Config struct {
	Dir string
	// Peers is the number of peers. Zero means 7 for a new network, and the number of
	// existing peers for an old one.
	Peers int
	// Orderers is the number of orderers of a new network, which are its first peers. Zero means 1.
	Orderers int
	// Ordering is the protocol of a new network with several orderers: "bft" or "raft". Empty means "bft".
	Ordering string
	Binary   string // path of the peer program
	// BasePort is the first port of a new network: peer i has its API on BasePort+2i, and
	// its peer-to-peer port is the next. Zero means random free ports.
	BasePort int
	// Limits are the limits in a new network's genesis. Zero means the defaults.
	Limits genesis.Limits
	// Writers is the length of a new network's list of writers: see Network.WriterKeys. Zero means that every key may write.
	Writers int
	// Settings are the settings of all peers: keys of config.toml, with values as on the
	// command line. In an existing network only mode, fanout, pull_every, catchup, log_level and log_gossip can change.
	Settings map[string]string
	// Secure gives the peers of a new network TLS and tokens: see Network.CertPath and Network.TokenPath.
	Secure bool
	// Own, unless it is nil, returns additional settings for one peer.
	Own func(peer int) map[string]string
	// App, unless it is empty, is a shell command that runs an ABCI application. It is started once for each peer, with {address}
	// replaced by the address to listen on, and {dir} by a directory for its state. {gateway} is the HOST:PORT of the peer's API, and
	// {grpc} and {rest} are free ones.
	App string
	// AppGenesis is the path of the application's genesis for a new network, as for peer init --app-genesis. Each application's directory
	// gets a copy, config/genesis.json.
	AppGenesis string
	// IdleInterval is the interval of a new network's blocks while there are no transactions. Zero means that there are no such blocks.
	IdleInterval time.Duration
	// MinBlockInterval is the least time between two blocks of a new network.
	MinBlockInterval time.Duration
	// Skipping is genesis.Genesis.Skipping for a new network. Empty means the default for its application.
	Skipping string
	// Patience is how long the peers may take to be ready. Zero means 60 s, which is enough
	// for twenty peers on a busy machine.
	Patience time.Duration
	// Progress, unless it is nil, is called with the number of ready peers.
	Progress func(ready, of int)
	// Prepare, unless it is nil, is called with the locked network before any peer starts.
	Prepare func(*Network) error
}

// MaxPeers bounds the processes of one network: ten times as many as two cores can run well.
const MaxPeers = 200

const (
	defaultPeers    = 7
	defaultPatience = 60 * time.Second
)

// Up starts the network in cfg.Dir, and makes it if there is none. It returns when all peers are ready
// and know each other. After an error all processes are stopped, and the error has the end of the
// failed peer's log.
func Up(ctx context.Context, cfg Config) (*Network, error) {
	s, err := begin(cfg, openOrCreate)
	if err != nil {
		return nil, err
	}
	if err := s.recordSettings(s.All(), cfg.Settings); err != nil {
		s.unlock()
		return nil, err
	}

	starts, err := s.Start(s.All())
	if err == nil {
		err = s.Await(ctx, starts)
	}
	if err == nil {
		s.unlock()
		return s.Network, nil
	}
	if ctx.Err() != nil {
		err = ErrInterrupted // replaces the peers' errors, which are consequences of the interruption
	}
	_, downErr := s.End(0)
	return nil, errors.Join(err, downErr)
}

// ErrInterrupted says that Up was cancelled before all peers were ready.
var ErrInterrupted = errors.New("interrupted, all stopped")

// openOrCreate returns the stopped network in cfg.Dir, or makes a new one. It returns an error if the
// configuration differs from that of the existing network.
func openOrCreate(cfg Config) (*Network, error) {
	n, err := Open(cfg.Dir)
	if errors.Is(err, ErrNone) {
		cfg.Peers = cmp.Or(cfg.Peers, defaultPeers)
		return create(cfg)
	}
	if err != nil {
		return nil, err
	}
	if err := n.errCopyRunning(); err != nil {
		return nil, err
	}
	if err := n.checkStopped(); err != nil {
		if errors.Is(err, ErrRunning) {
			err = fmt.Errorf("%w; peer testnet set changes its gossip while it runs", err)
		}
		return nil, err
	}
	refuse := func(reason, flags string) (*Network, error) {
		return nil, fmt.Errorf("%s %w, %s: leave %s out to start it again, or give --fresh to replace it", cfg.Dir, ErrThere, reason, flags)
	}
	n.Binary = cfg.Binary
	fixed := cfg.withoutChangeable()
	switch {
	case !slices.Contains([]int{0, len(n.Peers), len(n.Peers) - n.Added}, cfg.Peers):
		return refuse(fmt.Sprintf("and it has %s, not %d", report.Count(len(n.Peers), "peer"), cfg.Peers), "-n")
	case cfg.BasePort != 0 && n.Peers[0].API != apiAddr(cfg.BasePort):
		return refuse("with ports of its own", "--base-port")
	case cfg.Secure && !n.Secure:
		return refuse("without TLS and tokens", "--secure")
	case cfg.App != "" && n.AppCommand == "":
		return refuse("whose peers have no application", "--app")
	case n.isDefinedBy(cfg): // as after a mistyped command of the application
	case cfg.Orderers > 1 && cfg.Orderers != n.firstOrderers():
		return refuse("whose orderers are part of its rules", "--orderers")
	case cfg.Ordering != "":
		return refuse("whose ordering protocol is part of its rules", "--ordering")
	case cfg.Limits != (genesis.Limits{}):
		return refuse("whose limits are part of its genesis", "yours")
	case cfg.AppGenesis != "" || cfg.IdleInterval != 0:
		return refuse("with a genesis of its own", "--app-genesis and --idle-interval")
	case cfg.MinBlockInterval != 0 || cfg.Skipping != "":
		return refuse("with rules of its own", "--min-block-interval and --skipping")
	case cfg.Writers != 0 && cfg.Writers != n.Writers:
		return refuse("whose writers are part of its rules", "--writers")
	case len(fixed.Settings) > 0:
		return refuse("whose peers have their settings in their config.toml", strings.Join(asFlags(fixed.Settings), " "))
	}

	if err := n.changeSettings(n.All(), cfg.Settings); err != nil {
		return nil, err
	}
	if cfg.App == "" {
		return n, nil
	}
	return n, n.setAppCommand(cfg.App)
}

// isDefinedBy reports whether the network was made with a configuration, apart from the settings that can change.
func (n *Network) isDefinedBy(cfg Config) bool {
	fixed := cfg.withoutChangeable()
	if n.Definition == fixed.definition() || n.Definition == cfg.definition() { // releases before 0.7.0 saved the latter
		return true
	}

	// The hash of release 0.7.0 includes the log's level.
	return slices.ContainsFunc([]string{"debug", "info", "warn", "error"}, func(level string) bool {
		fixed.Settings["log_level"] = level
		return n.Definition == fixed.definition()
	})
}

// definition returns a hash of what a configuration writes into the genesis and the settings.
func (cfg Config) definition() string {
	ofApp, _ := os.ReadFile(cfg.AppGenesis) // if there is no such file, the hash differs by the path or the content
	h := sha256.New()
	fmt.Fprintln(h, cfg.Orderers, cfg.Ordering, cfg.Limits, cfg.Writers, cfg.IdleInterval, inBinaryUnits(cfg.Settings), cfg.AppGenesis)
	fmt.Fprintln(h, cfg.MinBlockInterval, cfg.Skipping)
	h.Write(ofApp)
	return hex.EncodeToString(h.Sum(nil))
}

// firstOrderers returns the number of orderers in the genesis, or 0 if no home has one.
func (n *Network) firstOrderers() int {
	for _, p := range n.Peers {
		g, err := genesis.Load(filepath.Join(p.Home, homefile.Genesis))
		if err == nil {
			return len(g.Ordering.PeerIDs())
		}
	}
	return 0
}

// checkStopped returns an error with the remedies if a peer or an application runs.
func (n *Network) checkStopped() error {
	running, err := n.running()
	if err != nil || len(running) == 0 {
		return err
	}
	alternative := ""
	if len(n.Paused()) > 0 {
		alternative = ", or resume its paused peers with peer testnet resume --dir " + suggest.Quote(n.dir)
	}
	for i := range n.Peers {
		if alternative == "" && !slices.Contains(running, i) {
			alternative = fmt.Sprintf(", or start a peer that is down with peer testnet start %d --dir %s", i, suggest.Quote(n.dir))
		}
	}
	return fmt.Errorf("the testnet in %s is %w (%d of its %s): stop it with peer testnet down --dir %s%s", n.dir, ErrRunning, len(running), report.Count(len(n.Peers), "peer"), suggest.Quote(n.dir), alternative)
}

// running returns the indices of the peers whose processes or applications run.
func (n *Network) running() ([]int, error) {
	var indices []int
	for i, p := range n.Peers {
		running, err := p.Process.Running()
		if err != nil {
			return nil, err
		}
		appRunning, err := p.App.Process.Running()
		if err != nil {
			return nil, err
		}
		if running || appRunning {
			indices = append(indices, i)
		}
	}
	return indices, nil
}

// All returns the indices of all peers.
func (n *Network) All() []int {
	indices := make([]int, len(n.Peers))
	for i := range indices {
		indices[i] = i
	}
	return indices
}

// Paused returns the indices of the paused peers.
func (n *Network) Paused() []int {
	return slices.DeleteFunc(n.All(), func(i int) bool { return !n.Peers[i].Paused() })
}

// timedOut returns the cause of a context that ends after patience.
func timedOut(patience time.Duration) error {
	return fmt.Errorf("within %v: %w", patience, context.DeadlineExceeded)
}

// kill ends peers by SIGKILL, all at once, and returns when they are gone.
func (n *Network) kill(peers ...int) error {
	errs := []error{n.record(actionlog.Kill, peers...), n.signal(peers, syscall.SIGKILL)}
	for _, i := range peers {
		p := &n.Peers[i]
		if gone, err := p.Process.await(killPatience); err != nil || !gone {
			errs = append(errs, err, fmt.Errorf("%s: process %d is still there %v after SIGKILL", p.Name(), p.Process.PID, killPatience))
		} else {
			p.Process.PID = 0 // Started remains, and tells a crash from a stop
		}
	}
	return errors.Join(errs...)
}

// Peer returns peer i, or ErrNoPeer when there is none.
func (n *Network) Peer(i int) (Peer, error) {
	if i < 0 || i >= len(n.Peers) {
		return Peer{}, fmt.Errorf("peer %d: %w: the testnet's peers are 0 to %d", i, ErrNoPeer, len(n.Peers)-1)
	}
	return n.Peers[i], nil
}

// ErrNoPeer says that a testnet has no peer with the given number.
var ErrNoPeer = errors.New("no such peer")

// killPatience is how long a process may take to end after SIGKILL. The system first completes the
// process's disk writes.
const killPatience = 10 * time.Second

// Stopped says how a peer's process ended when the network was stopped.
type Stopped struct {
	Peer int    `json:"peer"`
	How  string `json:"how"` // "stopped", "killed" after the deadline, or "not running"
}

// Down ends every process of the network in dir: it sends SIGTERM to all, and SIGKILL to those that
// still run when patience ends. Ledgers and logs remain.
func Down(dir string, patience time.Duration) ([]Stopped, error) {
	var stopped []Stopped
	err := change(dir, func(n *Network) (err error) {
		stopped, err = n.stop(n.All(), patience)
		return err
	})
	return stopped, err
}

// stop stops peers, as Down does. After an error with one peer it continues with the others.
func (n *Network) stop(peers []int, patience time.Duration) ([]Stopped, error) {
	stopped := make([]Stopped, len(peers))
	var running []int
	var errs []error
	for at, i := range peers {
		stopped[at] = Stopped{i, "not running"}
		isRunning, err := n.Peers[i].Process.Running()
		errs = append(errs, err)
		if isRunning {
			stopped[at].How = "stopped"
			running = append(running, i)
		}
	}

	// A paused peer handles SIGTERM only after SIGCONT.
	errs = append(errs, n.record(actionlog.Stop, running...), n.signal(running, syscall.SIGTERM), n.signal(running, syscall.SIGCONT))

	deadline := time.Now().Add(patience)
	for at, i := range peers {
		p := &n.Peers[i].Process
		gone, err := p.await(time.Until(deadline))
		errs = append(errs, err)
		if !gone {
			stopped[at].How = "killed"
			errs = append(errs, n.kill(i))
			gone = p.PID == 0
		}
		if gone {
			*p = Process{}
		}
	}
	return stopped, errors.Join(append(errs, n.stopApps(peers, patience))...) // after the peers, which would report their absence
}

// relocate corrects the paths of a network whose directory was renamed or copied since testnet.json was saved. In a copy
// it also removes the processes, which belong to the original.
func (n *Network) relocate() error {
	dir, err := filepath.Abs(n.dir)
	if err != nil {
		return fmt.Errorf("reading testnet: %w", err)
	}
	copied, err := n.isCopy(dir)
	if err != nil {
		return fmt.Errorf("reading testnet: %w", err)
	}
	if copied && n.checkStopped() != nil {
		n.original = filepath.Dir(n.Peers[0].Home)
	}
	for i := range n.Peers {
		n.Peers[i].Home = filepath.Join(dir, homeName(i))
		if n.AppCommand != "" {
			n.Peers[i].App.Dir = filepath.Join(dir, appDirName(i))
		}
		if copied {
			n.Peers[i].Process, n.Peers[i].App.Process = Process{}, Process{}
		}
	}
	return nil
}

// isCopy says whether dir is a copy of the directory in which testnet.json was saved.
func (n *Network) isCopy(dir string) (bool, error) {
	if len(n.Peers) == 0 || n.Peers[0].Home == filepath.Join(dir, homeName(0)) {
		return false, nil
	}
	now, err := os.Stat(dir)
	if err != nil {
		return false, err
	}
	if n.Directory != "" {
		return n.Directory != directoryID(now), nil
	}
	before, err := os.Stat(filepath.Dir(n.Peers[0].Home)) // earlier releases saved no directoryID
	return err == nil && !os.SameFile(before, now), nil
}

// directoryID returns the device and the inode number of a directory. They stay the same after a rename, and differ
// for a copy.
func directoryID(info os.FileInfo) string {
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return ""
	}
	return fmt.Sprintf("%d:%d", stat.Dev, stat.Ino)
}

// errCopyRunning returns an error if this network is a copy of a running one. The two must not run together, because
// their peers have the same identities and ports.
func (n *Network) errCopyRunning() error {
	if n.original == "" {
		return nil
	}
	return fmt.Errorf("the testnet in %s is a copy of that in %s, which is %w, with the same identities and ports: stop it first with peer testnet down --dir %s",
		n.dir, n.original, ErrRunning, suggest.Quote(n.original))
}
