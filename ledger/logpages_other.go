//go:build !linux

package ledger

import "github.com/dgraph-io/badger/v4"

// logPages does nothing: the costs that it avoids on Linux are those of that kernel's page cache.
type logPages struct{}

func (*logPages) prepare(*badger.DB, [2]int64) {}

func (*logPages) finish(*badger.DB) {}
