package node

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/app/outcomes"
	"grapevine/internal/app/results"
	"grapevine/internal/files/homefile"
	"grapevine/ledger"
	"grapevine/mempool"
	"grapevine/ordering"
	"grapevine/p2p"
)

// Verified is the result of Verify.
type Verified struct {
	Ledger ledger.Report
	Parts  []Part
}

// Part is the result for one part of a data directory.
type Part struct {
	Name  string
	Found string // a description of the part; "" if there is an error
	Err   error
}

// Verify checks all files of a data directory without changing them. No node may have the directory open. Verify
// checks the owner, every byte of the ledger, the orderer's lock against the ledger, the log of one of several orderers, the
// journal, the application's results and snapshots, the evidence against the orderer, the incarnation and the saved neighbours.
// The returned error joins the errors of all parts. The function progress is called after each block. It may be nil.
func Verify(cfg Config, progress func(height, tip uint64)) (Verified, error) {
	cfg = cfg.withDefaults()
	if err := cfg.validate(); err != nil {
		return Verified{}, err
	}
	path := func(name string) string { return filepath.Join(cfg.Dir, name) }
	release, err := ledger.Hold(path(ledgerDir))
	if err != nil {
		return Verified{}, err
	}
	var v Verified
	_, err = cfg.checkOwner()
	v.add("identity", genesis.PeerID(cfg.Key.Public()), err)
	v.Ledger, err = ledger.VerifyFrom(ledger.Config{Dir: path(ledgerDir), Genesis: cfg.Genesis, Start: cfg.initialState()}, progress)
	v.add("ledger", fmt.Sprintf("%d blocks; %s", v.Ledger.Blocks, v.Ledger.Recovery), err)
	ledgerValid := v.err() == nil
	state := v.Ledger.State
	if state == nil {
		state = cfg.initialState()
	}
	text, err := cfg.verifyLock(path(lockFile), ledgerValid, state)
	v.add("lock", text, err)
	if signed, err := ordering.VerifyLog(path(homefile.VoteLog), cfg.Genesis.ID()); !errors.Is(err, fs.ErrNotExist) {
		name, text := cfg.describeLog(signed, state.Rules())
		v.add(name, text, err)
	}
	c, err := mempool.Verify(path(journalDir), cfg.Genesis.ID())
	text = fmt.Sprintf("%d transactions in %d files", c.Transactions, c.Segments)
	if c.Dropped > 0 {
		text += fmt.Sprintf("; the last write, %d bytes in %s, is torn, and the next start drops it", c.Dropped, c.Torn)
	}
	v.add("journal", text, err)
	if text, err := verifyResults(path(resultsDir), cfg.Genesis.ID()); !errors.Is(err, fs.ErrNotExist) {
		v.add("results", text, err)
	}
	v.addSnapshots(cfg, ledgerValid)
	if e, _, err := readEvidence(path(homefile.Evidence), state); e == nil {
		v.add("evidence", "none", err)
	} else {
		v.add("evidence", describeEvidence(e, state), err)
	}
	if n, err := p2p.SavedIncarnation(cfg.Dir); n == 0 {
		v.add("incarnation", "none", err)
	} else {
		v.add("incarnation", "of "+time.Unix(0, int64(n)).UTC().Format(time.RFC3339), err)
	}
	n, err := p2p.SavedNeighbours(cfg.Dir, cfg.network(func() *chain.State { return state }))
	v.add("neighbours", fmt.Sprintf("%d of the last run", n), err)
	return v, errors.Join(v.err(), release())
}

// verifyResults checks the application's results. They may be ahead of the ledger or of another branch: the node serves none of these.
func verifyResults(path string, network block.ID) (string, error) {
	blocks, last := 0, (*results.Record)(nil)
	err := results.Verify(path, network, func(r *results.Record) {
		if r.Height > 0 {
			blocks, last = blocks+1, r
		}
	})
	if err == nil {
		_, err = readFinding(path)
	}
	if err == nil {
		_, err = readObjections(path)
	}
	if err == nil {
		_, err = outcomes.ReadConviction(path, network)
	}
	if last == nil {
		return "of no block", err
	}
	return fmt.Sprintf("of %d blocks; the application's hash at height %d is %x", blocks, last.Height, last.Hash), err
}

// describeLog returns the name and the description of orderer.wal, which rules out signatures above a height. With BFT every peer has this
// file, which lets it take part at once when it becomes an orderer.
func (c Config) describeLog(signed uint64, rules *chain.Rules) (name, text string) {
	switch {
	case !rules.BFT:
		return "raft", fmt.Sprintf("signed up to height %d; if this home is a copy, run peer restore --in-place before the peer starts", signed)
	case !rules.IsOrderer(c.Key.Public()) || len(rules.Orderers) == 1:
		return "votes", "this peer is not one of several orderers"
	}
	return "votes", fmt.Sprintf("signed nothing above height %d; with an old copy of this file the orderer counts as faulty until it has caught up, and without it the orderer returns by a marker", signed)
}

// verifyLock checks the lock against the ledger's tip, or only the lock itself if the ledger is damaged. State is the state of the
// chain as far as the ledger is valid. Only the orderer of a network with one orderer needs the lock.
func (c Config) verifyLock(path string, ledgerValid bool, state *chain.State) (string, error) {
	tip, needsLock := state.Tip, hasHadSoloTurn(state, c.Key.Public())
	if !ledgerValid || !needsLock { // a former orderer has a lock that is behind the ledger
		tip = block.Tip{ID: c.Genesis.ID()} // every lock is at or above the genesis, so that VerifyLock checks only the lock itself
	}
	height, err := ordering.VerifyLock(path, c.Genesis.ID(), tip)
	role := "is not the only orderer"
	if state.SoloSince(c.Key.Public()) > 0 {
		role = "has just become the only orderer"
	}
	switch {
	case errors.Is(err, ordering.ErrNoLock) && !needsLock:
		return "none, and this peer " + role, nil
	case errors.Is(err, ordering.ErrNoLock): // not an error of Verify: the node can start, but its orderer signs nothing
		return err.Error(), nil
	case err == nil && !needsLock:
		return fmt.Sprintf("height %d, and this peer %s", height, role), nil
	}
	return fmt.Sprintf("height %d", height), err
}

// add appends the result for a part.
func (v *Verified) add(name, found string, err error) {
	if err != nil {
		found = ""
	}
	v.Parts = append(v.Parts, Part{name, found, err})
}

// err joins the errors of all parts.
func (v *Verified) err() error {
	var all []error
	for _, p := range v.Parts {
		all = append(all, p.Err)
	}
	return errors.Join(all...)
}
