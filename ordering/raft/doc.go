// Package raft is the core of one orderer among 1 to 64. The orderers agree on each block by Raft
// (https://raft.github.io/raft.pdf), and then sign the block. Enough signatures are a seal, which makes the block and all blocks
// below it final.
//
// The package is for package ordering and the simulator. docs/spec/ordering.md specifies the messages and the rules. It is
// sans-IO: a Core is told the time, and returns effects, which a driver carries out. From the proposal to the seal a block takes
// two round trips and two synced writes.
//
// # Invariants
//
//   - An orderer signs only blocks that Raft has committed, and only descendants of the last block that it signed, which is
//     its lock. The lock is synced before the signature leaves. So all signatures of an honest orderer lie on one chain. A
//     fault in Raft can stop the chain, but not fork it.
//
//   - Two seals have more signers in common than there are thieves, unless the threshold is too low: see DefaultThreshold.
//     A thief is an orderer that signs anything. This includes an old copy of an orderer's home that runs unnoticed. A thief
//     can stop or censor the chain while it runs. Afterwards the others continue, unless it has had them sign different blocks at
//     one height. Then the administrators have to replace it.
//
//   - The log of Raft contains headers. Raft sees an append only after this orderer has the blocks, and has checked them.
//     Header and body are written together. So each committed block is on the disks of most orderers. If Raft saw the header
//     first, later leaders would have to repeat it, even if all copies of its block were lost.
//
//   - Raft's majority is the threshold, as a block without enough signatures is of no use. So two committed blocks too have
//     more orderers in common than there are thieves.
//
//   - A leader proposes a block only when its whole log is committed. So the log is one chain of blocks.
//
//   - Each set of orderers is a Raft group of its own, whose log is empty at first. The last block of a set is a closing
//     block. There are no configuration changes within a group, so that the majority of Raft, the threshold of the seals and
//     the rules of the chain change at the same moment.
//
//   - An orderer that has lost its state cannot know what it has signed and voted. So it draws the number of a new life, and
//     stays outside until a closing block names the number. As many other orderers as must sign have to seal that block, and
//     a leader proposes it without an administrator, once a minute at most for each key. An orderer notices that its home is
//     an old copy when others have a signature of its key that it does not remember. Until then it counts as a thief.
//
//   - A frozen orderer signs nothing more in its set. So administrators can replace lost orderers: see Core.Freeze.
//
// # The driver
//
// One goroutine owns the Core. After each call, it carries out the Effects in their order, and schedules Tick for the
// Deadline. It also has to do the following:
//
//   - It passes what it receives to Decode, and then to Receive with the key of the connection's peer. No honest orderer sends
//     a message that Decode refuses.
//   - It stores the State as State.With defines, with the bodies of the blocks, and syncs both before it calls Persisted.
//     It keeps the bodies until a block is sealed at their height, or it calls BodyDropped. State and bodies are in one place, so
//     that a backup has both or neither.
//   - It keeps proposed blocks aside until a block is sealed at their height. A leader spreads those in its log again if they get no seal.
//   - It appends sealed blocks to the ledger, whether a Seal effect or another peer has brought the seal, and calls Appended
//     for each. An orderer that is behind gets its blocks as any other peer does.
//   - After it has called Appended for a closing block, it calls Begin with the next set.
//   - Renew effects reach the leader's driver as signed requests. After a Draft it proposes a closing block for a request if
//     MayRenew allows it.
//   - It ends the checks of blocks for which Awaits is false.
//   - Before a planned stop it calls HandOver.
//
// # Faults
//
// The core uses go.etcd.io/raft, which trusts its peers, and panics if messages contradict its log. So the core ignores messages that
// no honest orderer sends, and compares each append with the log, the ledger and the lock. If a contradiction lasts, or the library
// panics, the orderer replaces its log and keeps its lock. If that fails too, it halts: it sends nothing more in this set, and asks
// for a new life. Status names the reason. The process continues.
//
// Followers replace a leader that orders nothing while transactions wait: see Config.MaxIdle.
package raft
