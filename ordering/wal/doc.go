// Package wal is the write-ahead log in which a Raft orderer stores its raft.State and the proposed blocks.
//
// This package is for contributors, and for programs that assemble a node from its parts; most embedders need only package node.
//
//	raft.Persist, blocks ──▶ Log.Save: one record, one write, one sync ──▶ Core.Persisted
//	                                      │ the file has grown enough
//	                                      ▼
//	                         a new file, which begins with the whole state
//
// After Save has returned, its content survives a power failure. An interrupted write is dropped at the next start, and damaged records are
// refused.
package wal
