// Package apipb has the messages of a node's API, generated from api.proto.
//
// This package is for programs that call the API through package api or gRPC; most clients need only package client.
package apipb
