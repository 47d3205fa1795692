package node

import "grapevine/archive"

// Chain returns the node's durable blocks, for archive.Export and home.Backup. It can be read while the node runs, and until Run returns.
func (n *Node) Chain() archive.Source { return archive.FromLedger(n.ledger) }
