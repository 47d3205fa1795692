package emulation

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"grapevine/durable"
	"grapevine/internal/p2p/link"
)

// Subdir is the name of this package's directory in that of a testnet.
const Subdir = "testnet-links"

// ErrNoLinks says that a testnet has no emulated links.
var ErrNoLinks = errors.New("has no emulated links")

// Dir is the directory of a testnet.
type Dir string

const tableFile = "links.json"

func stateFile(peer int) string { return fmt.Sprintf("peer-%d.json", peer) }

func (d Dir) path(name string) string { return filepath.Join(string(d), Subdir, name) }

// listenFormat is the form of the address on which a testnet's peer listens for QUIC.
const listenFormat = "/ip4/127.0.0.1/udp/%d/quic-v1"

// parseListen returns the socket's address for a multiaddr in listenFormat.
func parseListen(multiaddr string) (netip.AddrPort, bool) {
	var port uint16
	_, err := fmt.Sscanf(multiaddr, listenFormat, &port)
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), port), err == nil
}

// Create gives a stopped testnet links without limits, unless it has links already. describe returns a peer's ID and its multiaddr for QUIC.
func (d Dir) Create(peers int, describe func(peer int) (id, listen string)) error {
	if _, err := d.Read(); !errors.Is(err, ErrNoLinks) {
		return err
	}

	t := &Table{Usual: link.Link{Queue: link.DefaultQueue}}
	for i := range peers {
		id, listen := describe(i)
		address, ok := parseListen(listen)
		if !ok {
			return fmt.Errorf("peer %d listens on %s: want QUIC on 127.0.0.1", i, listen)
		}
		t.Peers = append(t.Peers, Peer{ID: id, Address: address, Link: t.Usual})
	}

	if err := durable.MkdirAll(d.path(""), 0o755); err != nil {
		return fmt.Errorf("writing the links: %w", err)
	}
	return d.write(t)
}

// Remove deletes the links of a stopped testnet.
func (d Dir) Remove() error { return os.RemoveAll(d.path("")) }

// Read returns the testnet's table, or ErrNoLinks.
func (d Dir) Read() (*Table, error) {
	raw, err := os.ReadFile(d.path(tableFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("the testnet in %s %w", d, ErrNoLinks)
	}
	if err != nil {
		return nil, fmt.Errorf("reading the links: %w", err)
	}

	t := new(Table)
	if err := json.Unmarshal(raw, t); err != nil {
		return nil, fmt.Errorf("%s: %w: stop the testnet, delete the file, and give the links to peer testnet up again", d.path(tableFile), err)
	}
	return t, nil
}

// IsPartitioned reports whether the testnet has links, and some of its peers are cut off.
func (d Dir) IsPartitioned() bool {
	t, err := d.Read()
	return err == nil && len(t.Sides()) > 1
}

func (d Dir) write(t *Table) error {
	t.Revision++
	raw, err := json.Marshal(t)
	if err != nil {
		return err
	}
	if err := durable.Replace(d.path(tableFile), append(raw, '\n'), 0o644); err != nil {
		return fmt.Errorf("writing the links: %w", err)
	}
	return nil
}

// followTimeout is how long the peers may take to follow a change. Only a suspended process needs that long.
const followTimeout = 30 * time.Second

// Add is a Change that appends a peer with the usual link, on the side of a member.
func (d Dir) Add(ctx context.Context, id, listen string, member int, paused []int) (*Table, error) {
	address, ok := parseListen(listen)
	if !ok {
		return nil, fmt.Errorf("the new peer listens on %s: want QUIC on 127.0.0.1", listen)
	}

	return d.Change(ctx, func(t *Table) {
		l := t.Usual
		l.Side = t.Peers[member].Link.Side
		t.Peers = append(t.Peers, Peer{ID: id, Address: address})
		t.SetLink(len(t.Peers)-1, l)
	}, paused...)
}

// Change edits the table, and returns it when every running peer follows it. The paused peers follow when they continue.
func (d Dir) Change(ctx context.Context, edit func(*Table), paused ...int) (*Table, error) {
	t, err := d.update(edit)
	if err != nil {
		return nil, err
	}

	following, cancel := context.WithTimeout(ctx, followTimeout)
	defer cancel()
	for i := range t.Peers {
		if slices.Contains(paused, i) {
			continue
		}
		err := d.awaitRevision(following, i, t.Revision)
		if isInterrupted := errors.Is(ctx.Err(), context.Canceled); err != nil && isInterrupted {
			return nil, fmt.Errorf("%w: the links are changed, and the peers follow them in a moment", context.Cause(ctx))
		}
		if err != nil {
			return nil, fmt.Errorf("the links are changed, but peer %d does not follow them yet: %w: resume or kill its process", i, err)
		}
	}
	return t, nil
}

// update edits the table under a lock. It is not the testnet's lock, so that one can heal a link while another command waits for its peer.
func (d Dir) update(edit func(*Table)) (*Table, error) {
	if _, err := d.Read(); err != nil {
		return nil, err
	}
	locked, err := os.Open(d.path(""))
	if err != nil {
		return nil, fmt.Errorf("locking the links: %w", err)
	}
	defer locked.Close()
	if err := flock(locked, syscall.LOCK_EX); err != nil {
		return nil, fmt.Errorf("locking the links: %w", err)
	}

	t, err := d.Read()
	if err != nil {
		return nil, err
	}
	edit(t)
	return t, d.write(t)
}

// awaitRevision waits until a peer follows a revision, or is down. A starting peer takes its lock before it reads the table, so it
// cannot miss the revision.
func (d Dir) awaitRevision(ctx context.Context, peer int, revision uint64) error {
	for {
		state, isRunning := d.State(peer)
		if !isRunning || state.Revision >= revision {
			return nil
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(pollEvery / 5):
		}
	}
}

// State is what a peer reports about its link.
type State struct {
	Revision uint64 `json:"revision"` // of the table that the peer follows
	Total    Counts `json:"total"`    // since the peer's start
	Recent   Counts `json:"recent"`   // in the last ten seconds
}

// State returns a peer's last report, and whether the peer runs on its link now.
func (d Dir) State(peer int) (state State, isRunning bool) {
	f, err := os.Open(d.path(stateFile(peer)))
	if err != nil {
		return State{}, false
	}
	defer f.Close()

	_ = json.NewDecoder(f).Decode(&state) // a starting peer has reported nothing yet
	return state, flock(f, syscall.LOCK_SH|syscall.LOCK_NB) != nil
}

func flock(f *os.File, how int) error {
	for {
		if err := syscall.Flock(int(f.Fd()), how); !errors.Is(err, syscall.EINTR) {
			return err
		}
	}
}
