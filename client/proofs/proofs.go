// Package proofs fetches and verifies proofs that a transaction is in the chain, and of its result. docs/proofs.md says what a proof shows.
//
// This package is for programs that use a network through its API.
//
// It is apart from package client because it needs package genesis, whose API has libp2p's type of peer IDs. It links that type, and
// nothing of libp2p's network stack.
package proofs

import (
	"context"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/client"
	"grapevine/genesis"
	"grapevine/internal/client/failover"
	"grapevine/internal/client/proven"
	"grapevine/proof"
)

// Fetch returns a proof of a transaction, which it has verified with the network's genesis. Some peer must still have the block. The
// proof's method Text returns a file for Verify and for peer proof verify.
func Fetch(ctx context.Context, c *client.Client, g *genesis.Genesis, id block.ID) (*proof.Proof, error) {
	return proven.Fetch(ctx, failover.Of(c), id.String(), chain.AtGenesis(g))
}

// Verify reads the file of a proof, and verifies it with the network's genesis alone.
func Verify(g *genesis.Genesis, file []byte) (*proof.Proof, error) {
	p, err := proof.ParseText(file)
	if err == nil {
		err = p.Verify(chain.AtGenesis(g))
	}
	if err != nil {
		return nil, err
	}
	return p, nil
}

// FetchResult returns a proof of a transaction's result, which it has verified with the network's genesis. A quorum of the orderers
// must run, and still have the results of the block. If the orderers have ever changed, also check the proof's method Rules.
func FetchResult(ctx context.Context, c *client.Client, g *genesis.Genesis, id block.ID) (*proof.Result, error) {
	return proven.FetchResult(ctx, failover.Of(c), id.String(), chain.AtGenesis(g))
}

// VerifyResult reads the file of a result proof, and verifies it with the network's genesis alone. The caller must check that its
// field Tx is the expected transaction, and not nil: a proof of the state alone has the code 0 too.
func VerifyResult(g *genesis.Genesis, file []byte) (*proof.Result, error) {
	p, err := proof.ParseResultText(file)
	if err != nil {
		return nil, err
	}
	if err := p.Verify(chain.AtGenesis(g)); err != nil {
		return nil, err
	}
	return p, nil
}
