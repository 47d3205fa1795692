// Package wirepb has the messages of the control lane, generated from wire.proto.
//
// This package is for package wire, and for tools that decode traffic. docs/spec/transport.md specifies the messages.
package wirepb
