// Package apipbconnect has the Connect client and handler of a node's API, generated from api.proto.
//
// This package is for programs that make their own connection to the API, or implement it; most clients need only package client.
package apipbconnect
