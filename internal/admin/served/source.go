// Package served reads and verifies the chain that a running node serves.
//
// This package is for contributors.
package served

import (
	"context"
	"iter"

	"grapevine/api"
	"grapevine/api/apipb"
	"grapevine/archive"
	"grapevine/block"
	"grapevine/chain"
)

// Chain returns the chain of a node, for archive.Export.
func Chain(client *api.Client) archive.Source { return source{client} }

type source struct{ client *api.Client }

func (s source) Extent(ctx context.Context) (network block.ID, base, last uint64, err error) {
	status, err := s.client.Status(ctx)
	if err != nil {
		return network, 0, 0, err
	}
	network, err = block.ParseID(status.GenesisId)
	return network, status.Base, status.Height, err
}

func (s source) Snapshot(ctx context.Context, height uint64) (*chain.Snapshot, error) {
	return s.client.Snapshot(ctx, height)
}

func (s source) Blocks(ctx context.Context, from uint64) iter.Seq2[chain.Sealed, error] {
	return func(yield func(chain.Sealed, error) bool) {
		for b, err := range s.client.Watch(ctx, &apipb.WatchBlocksRequest{From: from, Raw: true}) {
			var out chain.Sealed
			if err == nil {
				out.Block, out.Seal, err = block.DecodeSealed(append(b.Body.GetRaw(), b.Body.GetSeal()...))
			}
			if !yield(out, err) || err != nil {
				return
			}
		}
	}
}
