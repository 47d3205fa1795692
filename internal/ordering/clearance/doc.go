// Package clearance decides whether an orderer may sign, from what its home shows about earlier processes with its key.
// This comment gives the argument for all the code that has a part in that decision. docs/spec/ordering.md has the
// exact conditions.
//
// This package is for contributors.
//
// # The danger
//
// An orderer that signs two blocks at one height can fork the chain. So it syncs a record before each signature
// leaves: a single orderer its lock, and one of several its vote log. While it has that record, no crash makes it
// contradict itself. But the record may be lost, or be replaced by an old copy. The ledger is no substitute, since the
// last signed block may exist only at another peer.
//
// # The decision
//
// Classify sorts homes into three classes, and Decide gives the action:
//
//	home    earlier signatures       single orderer  BFT           Raft
//	Intact  are in the record        Continue        Continue      Continue
//	New     none in the current set  Begin           Begin         Begin
//	Lost    unknown                  Refuse          SubmitMarker  Renew
//
// Unless its home is intact, the orderer catches up first. A home without a record is new in three cases:
//
//   - The key has had no turn: the set of orderers began after this process, or does not name the key.
//   - The operator has declared the key new, and the chain is empty.
//   - With BFT, the home has its witness: the file that is written with a generated key, and deleted before its first
//     vote.
//
// # The proof
//
// An orderer with a lost home is safe above a block that others have made final, and that contains a random number
// drawn since the loss. That block did not exist while an earlier process ran, so none has signed on top of it. This
// needs no clock and no list of peers. With BFT the number is in a transaction, the marker, and with Raft in a renewal.
// If too few orderers remain to commit one, the administrators seal a block that appoints a new key.
//
// # The precautions
//
// The proof leaves three gaps. An old copy of a record looks intact. In an old ledger, an old set looks new. And the
// operator may vouch for a lost home (Facts.Reset), or wrongly declare a key new. Each is harmless only if no later
// block exists anywhere, which nobody can prove. Three precautions look for such a block:
//
//   - The startup quorum (ordering.StartupQuorum) waits for the heights of most peers. It must not let a dead or lying
//     peer stop the chain, so it can miss a block that only a minority has.
//   - The RollCall applies if the files suggest a copy (package origin). It waits without a time-out for a
//     confirmation: a block that is younger than this process, or answers from all required peers. It relies on
//     clocks, and on the peers that an old ledger knows. Until it ends, a file called the mark keeps the doubt across
//     restarts. The mark has nothing to do with a marker. Even without such a sign, it makes a single orderer ask its
//     neighbours for headers, and wait if one of them has its signature above its own height.
//   - Package founders makes the homes of a deployment begin a chain only if every founder reports that it has none.
//
// A snapshot of a whole machine shows no sign of a copy. A single orderer then has only its startup quorum and
// those headers, and an orderer of BFT counts among the faulty ones.
//
// # Where it is enforced
//
// Package node gathers the facts, in openRollCall and startupWait. A single orderer calls Decide in Node.openLock if it
// has no lock, and in Solo.raiseLock if its lock is behind the ledger. One of several calls it in
// ordering/bftmarker.go or ordering/raftjoin.go.
package clearance
