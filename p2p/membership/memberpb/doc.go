// Package memberpb has the messages about members, generated from membership.proto.
//
// This package is for package membership, and for tools that decode traffic. docs/spec/membership.md specifies the messages.
package memberpb
