// Package node is the composition root: it creates a node's parts, connects them, and runs them.
//
// This package is for programs that embed a node or work with its data.
//
//	n, err := node.New(node.Config{Genesis: g, Key: key, Dir: home, Listen: …})
//	…
//	err = n.Run(ctx) // blocks; cancel ctx to stop
//
// New opens the parts in this order: ledger, pool with its journal, network, dissemination, orderer, API. Run starts
// a goroutine for each part that needs one. If a part fails, Run ends all other parts, and closes them in reverse order.
// A restart recovers all data that was reported as durable.
package node
