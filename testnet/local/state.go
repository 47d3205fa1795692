// Package local runs networks of real peer processes on one machine, over the loopback
// interface. The processes outlive the command that started them. A file describes them, so
// that a later command can control them.
//
// This package is for people who test networks or study gossip protocols.
//
//	DIR/testnet.json     the peers: addresses, process IDs, start times
//	DIR/testnet.lock     locked by the process that changes the network
//	DIR/testnet-links/   the emulated links, if there are any
//	DIR/client.key       the key that signs submitted transactions
//	DIR/acknowledged     IDs of the transactions that peers acknowledged
//	DIR/peer-0/ …        home directories; 0 is the orderer
//	DIR/peer-0/peer.log  JSON log lines, over all restarts
//	DIR/app-0/ …         the state of the peers' applications, if there are any
//	DIR/app-0.log        their output
//
// DIR/testnet-actions.log records when peers were started, stopped or killed, and when their links changed.
//
// Invariants:
//
//   - A process is identified by its process ID together with its start time, because the system
//     reuses process IDs. So no signal ever reaches an unrelated process.
//   - testnet.json is replaced atomically. A process that changes it holds the lock, and reads it
//     again after locking.
//   - The directory may be renamed: paths in testnet.json are corrected when it is read. A copy of the
//     directory has its own home directories, and none of the original's processes.
//   - Each peer is the leader of its own session, so neither a closed terminal nor Ctrl-C reaches
//     it.
//   - If one peer of a new network fails to start, all are stopped.
//   - Only the peer program knows the content of a home directory: peer init makes it. This package changes only
//     the lines of a few settings in config.toml.
//   - During a partition of emulated links, Up and Start wait only until the peers answer.
//
// Functions such as Up, Add, Kill and Down lock the network only while they change it. A Session holds the lock until
// its end.
package local

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"grapevine/block"
	"grapevine/durable"
	"grapevine/internal/text/actionlog"
	"grapevine/internal/text/errkind"
	"grapevine/internal/text/suggest"
)

// Network is the content of testnet.json.
type Network struct {
	Version   int      `json:"version"`
	ChainID   string   `json:"chain_id"`
	GenesisID block.ID `json:"genesis_id"`
	Binary    string   `json:"binary"` // path of the peer program
	Peers     []Peer   `json:"peers"`
	Writers   int      `json:"writers,omitempty"`   // number of writers in the genesis
	Directory string   `json:"directory,omitempty"` // directoryID of the directory in which the file was saved
	// AppCommand is Config.App, and AppWorkDir is the directory in which it runs.
	AppCommand string `json:"app_command,omitempty"`
	AppWorkDir string `json:"app_work_dir,omitempty"`
	// AppConfig is the path of a config.toml for applications that have none; empty: there is no such file.
	AppConfig string `json:"app_config,omitempty"`

	Secure bool `json:"secure,omitempty"` // the peers have TLS and tokens
	// Adopted names the key files that were in the directory before the testnet. Remove leaves them.
	Adopted []string `json:"adopted,omitempty"`
	// Definition is a hash of the configuration with which the network was made. Up accepts the same one again.
	Definition string `json:"definition,omitempty"`
	// Added is the number of peers that have joined since then. They are the last ones.
	Added int `json:"added,omitempty"`

	dir      string
	original string // if this is a copy of a running network: the directory of that network
}

// Peer is a peer of a testnet.
type Peer struct {
	Index   int      `json:"index"`
	ID      string   `json:"id"` // peer ID
	Home    string   `json:"home"`
	API     string   `json:"api"`
	Listen  []string `json:"listen"`
	Process Process  `json:"process"`      // the last process started, without its PID after Kill; zero: it was stopped, or never started
	App     App      `json:"app,omitzero"` // zero: the testnet has no applications
}

// Name returns the peer's name in messages.
func (p Peer) Name() string { return fmt.Sprintf("peer %d", p.Index) }

// Log returns the path of the peer's log.
func (p Peer) Log() string { return filepath.Join(p.Home, "peer.log") }

// Errors that callers branch on.
var (
	ErrNone       = errors.New("no testnet")
	ErrRunning    = errors.New("running already")
	ErrNotRunning = errors.New("does not run")
	ErrBusy       = errors.New("busy")
	ErrThere      = errors.New("holds a testnet already")
	ErrStrange    = errors.New("is not known to be a testnet")
)

const stateVersion = 1

func statePath(dir string) string { return filepath.Join(dir, "testnet.json") }

// KeyPath returns the path of the key that signs submitted transactions.
func (n *Network) KeyPath() string { return filepath.Join(n.dir, "client.key") }

// AcknowledgedPath returns the path of the list of acknowledged transactions.
func (n *Network) AcknowledgedPath() string { return filepath.Join(n.dir, "acknowledged") }

// Open reads the network in dir. It returns ErrNone when there is none.
func Open(dir string) (*Network, error) {
	raw, err := os.ReadFile(statePath(dir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w in %s: make one with peer testnet up --dir %s", ErrNone, dir, suggest.Quote(dir))
	}
	if err != nil {
		return nil, fmt.Errorf("reading testnet: %w", err)
	}
	if err := errkind.CheckJSONVersion(raw, stateVersion); err != nil {
		return nil, fmt.Errorf("%s: %w", statePath(dir), err)
	}
	n := &Network{dir: dir}
	if err := json.Unmarshal(raw, n); err != nil {
		return nil, fmt.Errorf("%s: %w", statePath(dir), err)
	}
	if n.Version != stateVersion {
		return nil, fmt.Errorf("%s has version %d, this software reads version %d: take it down with the software that made it", statePath(dir), n.Version, stateVersion)
	}
	return n, n.relocate()
}

// save replaces testnet.json. The caller must hold the lock.
func (n *Network) save() error {
	info, err := os.Stat(n.dir)
	if err != nil {
		return fmt.Errorf("writing testnet: %w", err)
	}
	n.Directory = directoryID(info)
	raw, err := json.MarshalIndent(n, "", "  ")
	if err != nil {
		return err
	}
	if err := durable.Replace(statePath(n.dir), append(raw, '\n'), 0o644); err != nil {
		return fmt.Errorf("writing testnet: %w", err)
	}
	return nil
}

// record notes an action that is about to take effect.
func (n *Network) record(kind actionlog.Kind, peers ...int) error {
	return actionlog.Record(n.dir, actionlog.Action{Kind: kind, Peers: peers})
}

// lock locks the network in dir against changes by other processes, until unlock is called or this
// process ends.
func lock(dir string) (unlock func(), err error) {
	f, err := os.OpenFile(filepath.Join(dir, "testnet.lock"), os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return nil, fmt.Errorf("locking testnet: %w", err)
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		f.Close()
		return nil, fmt.Errorf("testnet %s is %w: another command is changing it, wait for its end", dir, ErrBusy)
	}
	return func() {
		syscall.Flock(int(f.Fd()), syscall.LOCK_UN) // closing alone leaves the lock with a child that another goroutine has just forked
		f.Close()
	}, nil
}

// change locks the network in dir, reads it, calls a function with it, and saves it.
func change(dir string, with func(*Network) error) error {
	if _, err := Open(dir); err != nil {
		return err // checked first: locking would create a lock file in a directory without a network
	}
	unlock, err := lock(dir)
	if err != nil {
		return err
	}
	defer unlock()
	n, err := Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(with(n), n.save())
}

// Session is a locked network: only this process can change it until End. It is not safe for
// concurrent use.
type Session struct {
	*Network
	cfg    Config
	unlock func()
}

// Begin makes a network in cfg.Dir, without starting any peer. It returns ErrThere if the directory
// already has a network.
func Begin(cfg Config) (*Session, error) {
	return begin(cfg, func(cfg Config) (*Network, error) {
		if err := Vacant(cfg.Dir); err != nil {
			return nil, err
		}
		return create(cfg)
	})
}

// begin makes the directory and locks it. Then it calls open, which makes or opens the network in the
// directory, and returns a session of that network. It replaces cfg.Dir by an absolute path, which is valid in
// every working directory.
func begin(cfg Config, open func(Config) (*Network, error)) (_ *Session, err error) {
	if cfg.Dir, err = filepath.Abs(cfg.Dir); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(cfg.Dir, 0o755); err != nil {
		return nil, fmt.Errorf("making testnet: %w", err)
	}
	unlock, err := lock(cfg.Dir)
	if err != nil {
		return nil, err
	}
	n, err := open(cfg)
	if err == nil && cfg.Prepare != nil {
		err = cfg.Prepare(n)
	}
	if err != nil {
		unlock()
		return nil, err
	}
	return &Session{n, cfg, unlock}, nil
}

// Start starts peers, and does not wait until they are ready.
func (s *Session) Start(peers []int) ([]*Started, error) {
	if err := s.record(actionlog.Start, peers...); err != nil {
		return nil, err
	}

	var starts []*Started
	for _, i := range peers {
		started, err := s.start(i)
		if err != nil {
			return nil, err
		}
		starts = append(starts, started)
		if err := s.save(); err != nil {
			return nil, err
		}
	}
	return starts, nil
}

// Await returns when all started peers are ready and know each other, or with the first error. Later
// errors are ignored: when a peer fails, the others time out because of it.
func (s *Session) Await(ctx context.Context, starts []*Started) error {
	patience := cmp.Or(s.cfg.Patience, defaultPatience)
	ctx, cancel := context.WithTimeoutCause(ctx, patience, timedOut(patience))
	defer cancel()
	results := make(chan error, len(starts))
	for _, started := range starts {
		go func() { results <- started.await(ctx, func() int { return len(starts) }) }()
	}
	progress := s.cfg.Progress
	if progress == nil {
		progress = func(int, int) {}
	}
	progress(0, len(starts))
	var first error
	for ready := range starts {
		if err := <-results; err != nil && first == nil {
			first = err
			cancel()
		}
		if first == nil {
			progress(ready+1, len(starts))
		}
	}
	return first
}

// Kill ends peers by SIGKILL, all at once, and returns when they are gone.
func (s *Session) Kill(peers []int) error { return errors.Join(s.kill(peers...), s.save()) }

// End ends all processes, as Down does, and unlocks the network.
func (s *Session) End(patience time.Duration) ([]Stopped, error) {
	defer s.unlock()
	stopped, err := s.stop(s.All(), patience)
	return stopped, errors.Join(err, s.save())
}
