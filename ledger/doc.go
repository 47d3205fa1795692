// Package ledger stores the chain: the blocks, an index of their transactions, and the
// tip. They are in Badger databases, which no other package accesses.
//
// The package is for package node, and for programs that read the ledger of a stopped peer.
//
// # What is stored
//
// docs/spec/storage.md lists the keys and the files. A database contains no other keys: Verify reports them as faults. With the
// index of closing blocks and the nodes of the history, a start reads a few keys, and not the whole chain. Badger stores the
// bodies, and other values of 1 KiB and more, in its value log, and so writes them only once. It stores the keys and the other
// values in its LSM tree. Releases up to 0.5.0 have left bodies below 1 KiB there too.
//
// # Spans and pruning
//
// SetKeep and Prune limit the disk space. The chain is then divided into spans of consecutive heights, and each span has its own
// database. So Prune can delete the index of old blocks as a whole directory.
//
// A span begins when the newest one has max_lifetime blocks and a sixteenth of what is kept, at least 256 MiB. So the two newest
// spans, which are never deleted, have the IDs of all transactions that have not expired. Only these spans are searched for
// duplicate transactions. Each span can restore the state of the chain without the spans before it.
//
// A peer that joins at a chain summary begins in the same way: Install creates a span from the summary. Later, a Backfill adds spans
// with older blocks. Before that, AddTxLists indexes the unexpired transactions below the summary.
//
// Bodies are deleted earlier than the index: Prune punches holes into files of Badger's value log. First it makes the new lowest
// height durable, so that a crash never leaves a hole above that height. On file systems without holes, the files are removed at
// the next start. Emptied files keep their length until then: du shows their disk space, and ls does not.
//
// A ledger can prune even if its disk is too full to open it for writing: see fulldisk.go.
//
// # Appending
//
// Append accepts only the block that follows the tip. It has these steps:
//
//  1. Append checks the block's parent, height and time, and that the chain has none of
//     the block's transactions yet. This step only reads.
//  2. Append adds all keys of the block to one Badger transaction in memory.
//  3. Badger writes the body to the value log and syncs it. After a crash in this step,
//     the value log has bytes that no key refers to.
//  4. Badger writes the keys and an end mark to its write-ahead log (WAL), and syncs it.
//     If the end mark is incomplete after a crash, the next open drops all of these keys.
//     If it is complete, the block is committed.
//  5. Append syncs the directory if Badger has created files in it, since Badger does not
//     do so.
//  6. Append updates the tip in memory, adds the block to the cache, closes the channel of
//     Advanced, and returns.
//
// Reads never wait for these steps, and never return blocks above the tip of step 6.
// If step 3, 4 or 5 fails, the state on
// disk is unknown. Then the ledger accepts no further blocks (ErrFailed), and the process has
// to be restarted. Opening the ledger recovers it: the tip is then either the old one, or the
// new one with its complete block.
//
// # Opening
//
// Only one process at a time can have a ledger open. It locks the directory, as Badger does.
// It also locks a file in the directory, since on a network file system only the lock of a file
// excludes processes on other machines.
//
// Open checks the files before Badger reads them. Badger itself would treat damaged bytes as
// the end of a file, and truncate the file or ignore the rest of it. It would also remove
// tables that its manifest does not list. In the following cases Open returns ErrCorrupt and
// changes nothing:
//
//   - a manifest that is missing or has lost tables;
//   - a table with a wrong checksum;
//   - a write-ahead log with complete transactions after a damaged entry;
//   - a value log that ends before the last entry in use.
//
// For this, Open reads the two newest spans. The others are checked when they are first read.
//
// The tables of 10 million transactions have 0.8 GB. So if a span has more than 32 MiB of tables, Open verifies only the parts that Badger reads to
// open them, which are 3 %. The rest is verified in the background. Meanwhile each read first verifies the blocks that it needs, and Badger does not
// compact, since that would drop the keys after a damaged block. The first commit after the check reopens the database with compaction. If the check
// finds damage, commits fail, Damaged returns the error, and an empty file NUMBER.sst.damaged makes the next Open verify that table first.
//
// Package ledger/internal/badgerfiles reads Badger's files for these checks, and names the supported release of Badger.
//
// A torn write at the end of a log is truncated: it belongs to a block that was being
// written during a crash, and that was not acknowledged. After these checks Open also checks
// that the ledger belongs to this network, and that the last block is complete and consistent
// with the indexes.
//
// Verify checks the whole ledger while no process has it open. It changes nothing, since Badger
// opens copies of all files that it would write to.
//
// # Compaction
//
// Badger v4.9.6 loses keys if a compaction cannot create a table, for example for lack of inodes or file descriptors, or because
// msync fails. In levels.go, subcompact has "defer inflightBuilders.Done(err)", which evaluates err while it is still nil. So the error of
// table.CreateTable is dropped: the compaction reports success, logs nothing, and deletes its inputs. A fix has to defer a closure, and
// also to keep the error of inflightBuilders.Do just above, which Finish then no longer returns. TestBadgerStillDropsTables
// reproduces the fault with Badger alone, and fails with a release that has mended it.
//
// The ledger therefore keeps the inputs of a compaction until it has seen all outputs: see badgerfiles.Guard. If one is missing, all
// reads and commits of that span fail, and so do Damaged and Close. The next Open finds the inputs, and removes the compaction from the
// manifest. It does the same after a crash before the check, so it never has to judge whether keys are missing. Only Verify finds
// keys that were lost without this guard.
//
// If Badger cannot write or sync a record of the manifest, it deletes the new tables and tries again, although the manifest may list
// them. The guard halts such a flush or compaction in the same way. The next Open removes the record of a flush whose table is gone
// only if the write-ahead logs have all transactions that the other tables lack.
//
// To make a dropped table rare, a compaction waits while inodes or file descriptors are short, and a commit needs 64 free inodes.
//
// # The size of a compaction
//
// By default Badger doubles its tables at each level, so its compactions grow with the chain. Here all tables have 3 MiB. Spans could not
// bound the index instead, since one span has at least max_lifetime blocks. The price is an open file and a mapping for every 35,000
// transactions, and a second mapping until the tables are verified. A billion transactions then stay below Linux's default of 65,530
// mappings. Tables of 2 MiB would not.
//
// Badger chooses a table by its age, and not by how many others it overlaps, so no option bounds the disk space strictly. A compaction
// may use 40 MiB of the reserve, and commits count these as free meanwhile. If it needs more than the disk has beside the rest of the
// reserve, it waits. If Close or a commit would have to wait for it, the ledger fails instead, and the next Open deletes its tables.
//
// Its memory depends only on the size of the tables, with one exception that badgerfiles.Guard.PreventLevelZeroMerges removes.
//
// # Memory
//
// A span from which only old blocks are read takes about 0.2 MB of memory and 8 goroutines, once a block was read.
//
// An open ledger without blocks takes about 2 MB of memory and 12 goroutines. With blocks it
// also needs memory for two or three memtables (7 MiB each with the default limits) and for the
// cache of recent blocks. A compaction takes 6 MiB for each table that it is building. Pages of the memory-mapped files count as resident memory too, but the
// operating system can reclaim them.
package ledger
