// Package messagepb has the messages about blocks and transactions, generated from message.proto.
//
// This package is for package message, and for tools that decode traffic. docs/spec/transport.md specifies the encoding.
package messagepb
