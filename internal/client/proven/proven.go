// Package proven fetches proofs of transactions from peers, and trusts none of them.
//
// This package is for contributors.
package proven

import (
	"context"
	"fmt"
	"strings"
	"time"

	"grapevine/api/apipb"
	"grapevine/chain"
	"grapevine/internal/client/apicall"
	"grapevine/internal/client/failover"
	"grapevine/internal/text/errkind"
	"grapevine/proof"
)

// Fetch returns a verified proof of the transaction whose ID begins with some hexadecimal digits. Start is the state of the network at
// its genesis. A peer that returns an invalid proof has failed.
func Fetch(ctx context.Context, peers *failover.Peers, id string, start *chain.State) (found *proof.Proof, err error) {
	err = peers.Do(ctx, func(ctx context.Context, node *apicall.Node) error {
		res, err := apicall.Call(ctx, node, node.RPC.GetTxProof, &apipb.GetTxProofRequest{Id: id})
		if err != nil {
			return err
		}
		p, err := proof.Decode(res.Proof)
		if err == nil {
			err = p.Verify(start)
		}
		if err == nil && !strings.HasPrefix(p.Tx.ID().String(), strings.ToLower(id)) {
			err = fmt.Errorf("it is that of transaction %s", p.Tx.ID())
		}
		if err != nil {
			return failover.Final(errkind.Invalidf("the node at %s has returned an invalid proof: %w", node.Conn.Addr, err))
		}
		found = p
		return nil
	})
	return found, err
}

// signingTime is how long a peer may wait for the orderers' signatures.
const signingTime = 10 * time.Second

// FetchResult is Fetch for the proof of a transaction's result.
func FetchResult(ctx context.Context, peers *failover.Peers, id string, start *chain.State) (found *proof.Result, err error) {
	err = peers.DoSlow(ctx, signingTime, func(ctx context.Context, node *apicall.Node) error {
		res, err := apicall.Call(ctx, node, node.RPC.GetResultProof, &apipb.GetResultProofRequest{Id: id})
		if err != nil {
			return err
		}
		if found, err = verifyResult(res.ResultProof, id, start); err != nil {
			return failover.Final(errkind.Invalidf("the node at %s has returned an invalid proof: %w", node.Conn.Addr, err))
		}
		return nil
	})
	return found, err
}

func verifyResult(raw []byte, id string, start *chain.State) (*proof.Result, error) {
	p, err := proof.DecodeResult(raw)
	if err != nil {
		return nil, err
	}
	if p.Tx == nil || !strings.HasPrefix(p.Tx.ID().String(), strings.ToLower(id)) {
		return nil, fmt.Errorf("it does not have transaction %s", id)
	}
	if err := p.Verify(start); err != nil {
		return nil, err
	}
	return p, nil
}
