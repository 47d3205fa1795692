package home

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"grapevine/api"
	"grapevine/archive"
	"grapevine/block"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/admin/served"
	"grapevine/internal/client/apiconn"
	"grapevine/internal/files/homefile"
	"grapevine/internal/text/errkind"
	"grapevine/ledger"
	"grapevine/node"
)

// openChain returns the ledger in a home, or the chain at the API if a node has the ledger open. It asks the API only then, since the home
// may be a copy of a running peer, whose chain does not fit the copy's journal and lock.
func openChain(ctx context.Context, peer node.Config) (from archive.Source, release func() error, err error) {
	l, err := ledger.OpenReader(ledger.Config{Dir: filepath.Join(peer.Dir, homefile.Ledger), Genesis: peer.Genesis})
	if err == nil {
		return archive.FromLedger(l), l.Close, nil
	}
	if !errors.Is(err, ledger.ErrHeld) {
		return nil, nil, err
	}
	peer.API = cmp.Or(apiconn.AddressOf(peer.Dir), peer.API) // a flag may have overridden the setting
	if peer.API == "" {
		return nil, nil, errkind.Refusedf("the peer has no API, and its ledger cannot be opened: %w: stop the peer, or give it an API", err)
	}
	client := api.Dial(peer.API)
	status, statusErr := client.Status(ctx)
	if statusErr == nil && status.PeerId == genesis.PeerID(peer.Key.Public()) && status.GenesisId == peer.Genesis.ID().String() {
		return served.Chain(client), func() error { client.Close(); return nil }, nil
	}
	client.Close()
	return nil, nil, fmt.Errorf("the peer does not answer at %q, and its ledger cannot be opened: %w", peer.API, err)
}

// stateAt returns the state of a chain after the block at a height.
func stateAt(ctx context.Context, from archive.Source, g *genesis.Genesis, height uint64) (*chain.State, error) {
	if height == 0 {
		return chain.AtGenesis(g), nil
	}
	s, err := from.Snapshot(ctx, height)
	if err != nil {
		return nil, err
	}
	return chain.AtGenesis(g).Join(s)
}

// limitedChain is a chain without its blocks above a height.
type limitedChain struct {
	archive.Source
	limit uint64
}

func (c limitedChain) Extent(ctx context.Context) (network block.ID, base, last uint64, err error) {
	network, base, last, err = c.Source.Extent(ctx)
	return network, base, min(last, c.limit), err
}
