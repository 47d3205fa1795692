// Package chain determines a network's rules at each height, decides whether a block is valid, and computes the state
// of the chain after the block.
//
//	genesis ──▶ Rules ──▶ Check(block) ──▶ Checked ──▶ State.Apply ──▶ State: tip, rules
//	            limits    header, producer,            parent, time,
//	            orderers  body, signatures             no transaction twice
//	            members
//	            writers
//
// Every block is checked by Rules.Check, whether it was rebuilt from the pool or from shards, fetched by catch-up,
// drafted by this node, or read from a disk. Only the result, a Checked, can be committed.
//
// No other package keeps copies of limits, orderers, members or writers. State.Rules returns them for the next block, and
// State.RulesAt for any height. Whether a block is valid depends only on the chain, never on the program's version.
// If two releases disagreed about a block, their nodes would halt.
//
// The package is sans-IO, and has no clock. A function that the caller provides reports whether a transaction has
// been committed.
//
// It is for the node, and for programs that verify a chain or change its rules. docs/spec/validity.md specifies the rules, and
// docs/spec/formats.md the encodings of changes, chain summaries, evidence and freeze requests.
package chain
