// Package badgerfiles reads the files of a Badger database without Badger: the manifest, the tables, the write-ahead logs and the value log.
// The ledger needs this because Badger treats damaged bytes as the end of a file, and then truncates or deletes the rest.
// The package also gives access to the logs that an open database appends to: see writer.go. And it checks the
// compactions, through Badger's log lines and unexported fields: see Guard.
//
// This package is for contributors.
//
// These formats are private to Badger. The package supports the release in Version, and files without compression and encryption. Before
// an update of Badger, compare these files of the two releases: levels.go, manifest.go, memtable.go, structs.go, value.go,
// table/builder.go and table/table.go. Package ledger also relies on the texts of some errors, on the order in which the value log is written,
// and on the fact that only compaction deletes tables. Its tests check that.
package badgerfiles

// Version is the release of github.com/dgraph-io/badger/v4 whose formats this package reads.
const Version = "v4.9.6"
