// Package founders keeps orderers whose homes a deployment has made from beginning a second chain under the same genesis.
//
// This package is for contributors.
//
// A new home claims that its key has signed nothing. If a deployment makes the home again after its volume is lost, that claim is false,
// and a quorum of such orderers would sign another first block. So the deployment lists the founders in a file of the home. An orderer
// with this file and without any state begins a chain only after every founder has reported that it has no block: one surviving volume,
// even of a peer that is down, prevents the second chain.
package founders

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"grapevine/durable"
	"grapevine/genesis"
	"grapevine/internal/files/diskwatch"
	"grapevine/internal/files/homefile"
	"grapevine/internal/home/outdir"
)

// chainExists is the content of the file if the operator has declared that the chain has begun.
const chainExists = "# The chain exists: this orderer never begins one.\n"

// Write lists the founders in a home, by their peer IDs. Without any, the orderer never begins a chain.
func Write(home string, ids []string) error {
	text := chainExists
	if len(ids) > 0 {
		text = "# This orderer begins a chain only if all of these peers report that they have no block.\n" + strings.Join(ids, "\n") + "\n"
	}
	path := filepath.Join(home, homefile.Founders)
	if err := durable.Replace(path, []byte(text), 0o644); err != nil {
		return err
	}
	return outdir.ChownToParent(path)
}

// Remove deletes the list in a home, so that a quorum of orderers can begin a chain.
func Remove(home string) error {
	if err := diskwatch.Remove(filepath.Join(home, homefile.Founders)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// Gate decides whether an orderer may begin a chain. A nil Gate is open. It is safe for concurrent use.
type Gate struct {
	others []string // peer IDs; none: the chain exists

	mu     sync.Mutex
	open   atomic.Bool // written under mu
	reason error       // why it is closed
}

// Load returns the gate of a peer's home. It is nil if the home lists no other founders, or if the peer has passed the gate before, which
// its orderer.wal proves.
func Load(home, self string) (*Gate, error) {
	if _, err := os.Stat(filepath.Join(home, homefile.VoteLog)); err == nil {
		return nil, nil
	}
	path := filepath.Join(home, homefile.Founders)
	text, err := os.ReadFile(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case err != nil:
		return nil, err
	case string(text) == chainExists:
		return &Gate{}, nil
	}
	ids, err := genesis.ParsePeers(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if ids = slices.DeleteFunc(ids, func(id string) bool { return id == self }); len(ids) == 0 {
		return nil, nil
	}
	return &Gate{others: ids}, nil
}

// Wait returns the reason why an orderer whose chain has a height must not sign yet, or nil. Reports returns the heights of the peers that
// have reported one, by peer ID. After Wait has returned nil once, it always does.
func (g *Gate) Wait(height uint64, reports func() map[string]uint64) error {
	if g == nil || g.open.Load() {
		return nil
	}
	var reason error
	if height == 0 {
		reason = g.check(reports())
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.open.Load() {
		g.open.Store(reason == nil)
		g.reason = reason
	}
	return g.reason
}

// Err returns the last error of Wait.
func (g *Gate) Err() error {
	if g == nil {
		return nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.reason
}

func (g *Gate) check(heights map[string]uint64) error {
	if len(g.others) == 0 {
		return errors.New("its home is empty, and the deployment declares that the chain exists: start a peer that has the chain, or import a backup")
	}
	var missing []string
	for _, id := range g.others {
		height, reported := heights[id]
		if height > 0 {
			return fmt.Errorf("its home is empty, and peer %s reports a chain: it catches up first; only if the network has never had a block, so that this peer is faulty, use peer provision home --chain new, or delete the file %s and restart", id, homefile.Founders)
		}
		if !reported {
			missing = append(missing, id)
		}
	}
	if len(missing) == 0 {
		return nil
	}
	return fmt.Errorf("its home is empty, and a chain may exist at %d of the peers in the file %s, which have not answered, such as %s: start them; only if the network has never had a block, use peer provision home --chain new, or delete the file and restart", len(missing), homefile.Founders, missing[0])
}
