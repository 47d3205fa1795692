package node

import (
	"grapevine/internal/app/exchange"
	"grapevine/internal/app/outcomes"
)

// ProverOf returns the prover that a node passes to its API.
func ProverOf(n *Node) *outcomes.Prover { return n.prover }

// SignerOf returns the place of the signer that answers other peers. A test may replace it before the node runs.
func SignerOf(n *Node) *exchange.Signer { return &n.exchange.Signer }
