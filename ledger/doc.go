// Package ledger stores the chain: the blocks, an index of their transactions, and the
// tip. They are in Badger databases, which no other package accesses.
//
// # What is stored
//
// A ledger that keeps the whole chain is one database with the following keys.
//
//	key                          value
//	"meta"                       format version (4), genesis ID (32)
//	"tip"                        height (8), block ID (32)
//	'h' ‖ height (8)             signed header (286, 294 or 327)
//	'b' ‖ height (8) ‖ part (2)  body, in parts of 256 KiB
//	'i' ‖ block ID (32)          height (8)
//	'x' ‖ transaction ID (32)    height (8), index in the block (4), offset in the body (4), size (4)
//	'c' ‖ height (8)             nothing; for each closing block
//	's' ‖ height (8)             the block's seal; only if several orderers must sign
//	'm' ‖ level (1) ‖ index (8)  hash (32) of a node of the history: see block.HistoryNode
//
// Numbers in parentheses are sizes in bytes. Integers are big-endian, so that keys are
// sorted by height. The database contains no other keys: Verify reports them as faults.
// Only chains whose rules can change have the last three kinds. With them, a start reads the
// closing blocks and a few nodes, and not the whole chain.
//
// Badger stores values of 1 KiB and more, which are the bodies, in its value log, and so
// writes them only once. It stores the keys and the smaller values in its LSM tree.
//
// # Spans and pruning
//
// SetKeep and Prune limit the disk space. The chain is then divided into spans of consecutive heights, and each span has its own
// database. So Prune can delete the index of old blocks as a whole directory.
//
//	ledger/                      the database of the first span
//	ledger/0000000000016385/     a later span, which is named by its first height
//	ledger/0000000000012000.base an empty file whose name has the lowest height of a whole block
//	ledger/pruned/               the first span was deleted, and its database has only the metadata
//	ledger/….backfill/           a span below the first one that is being backfilled: see Backfill
//	ledger/ids/FIRST-LAST        the encoded TxLists of blocks below the lowest whole block, and their CRC-32
//	ledger/….new, ledger/….gone  being created, being deleted; the next start removes them
//
// A span begins when the newest one has max_lifetime blocks and a sixteenth of what is kept, at least 256 MiB. So the two newest spans, which
// are never deleted, have the IDs of all transactions that have not expired. Only these spans are searched for duplicate transactions.
//
// Each span can restore the state of the chain without the spans before it. It begins with the parent of its first block, with the nodes
// from which the history below can be restored, and with all closing blocks:
//
//	'k' ‖ height (8) ‖ part (2)  a closing block below the span and its seal, in parts of 1023 bytes
//
// A peer that joins at a snapshot begins in the same way: Install creates a span from the snapshot. Later, a Backfill adds spans with
// older blocks. Before that, AddTxLists indexes the unexpired transactions below the snapshot:
//
//	'y' ‖ transaction ID (32)    as 'x', with offset and size 0
//	'y'                          height (8) and ID (32) of the block below those that are indexed so
//
// Bodies are deleted earlier than the index: Prune punches holes into files of Badger's value log. First it makes the new lowest height
// durable, so that a crash never leaves a hole above that height. On file systems without holes, the files are removed at the next start.
// Emptied files keep their length until then: du shows their disk space, and ls does not.
//
// Ledgers with several spans, and pruned ones, have format version 2. Earlier software refuses them. It can still open all other ledgers,
// which have version 1.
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
// # Memory
//
// A span from which only old blocks are read takes about 0.2 MB of memory and 8 goroutines, once a block was read.
//
// An open ledger without blocks takes about 2 MB of memory and 12 goroutines. With blocks it
// also needs memory for two or three memtables (7 MiB each with the default limits) and for the
// cache of recent blocks. Pages of the memory-mapped files count as resident memory too, but the
// operating system can reclaim them.
package ledger
