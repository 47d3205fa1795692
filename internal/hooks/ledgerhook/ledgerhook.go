// Package ledgerhook lets tests of whole nodes keep the ledger in memory while the rest of the home is in a directory, and read it.
//
// This package is for contributors.
package ledgerhook

import "grapevine/ledger"

// Open opens a node's ledger. Only tests replace it, before they create a node.
var Open = ledger.Open

// DiskSpace tells a node's snapshots how full their disk is.
var DiskSpace = ledger.DiskSpace
