// Package api is a node's HTTP API, and a client for it.
//
// This package is for programs that call all methods of a node, or serve its API; most clients need only package client.
//
// One port serves the service of apipb/api.proto to Connect and gRPC clients, over
// HTTP/1.1 and HTTP/2, with or without TLS, and the same methods as plain pages:
//
//	GET  /v1/status               GetStatus
//	GET  /v1/members              GetMembers
//	GET  /v1/members/{peer}       GetMember
//	GET  /v1/network              GetNetwork
//	POST /v1/events               SendEvent, {"name":"deploy","payload":"<base64>"}
//	GET  /v1/events               WatchEvents, one event a line
//	GET  /v1/arrivals             WatchArrivals, some arrivals a line; ?from=HEIGHT, ?tx=ID
//	GET  /v1/blocks/{block}       GetBlock, by height or ID, or "tip"
//	GET  /v1/blocks?from=HEIGHT   FollowBlocks, one block a line
//	GET  /v1/txs?from=HEIGHT      FollowTxs, the matches of one block a line
//	GET  /v1/txs/{id}             GetTx; ?wait=10s
//	POST /v1/txs                  SubmitTxs, {"txs":["<base64>", …]}; ?wait=10s
//	GET  /metrics /healthz /readyz
//	GET  /                        a web page for browsers, and its files below /web/ (package web)
//	GET  /debug/pprof/            profiles
//	POST /grapevine.v1.Node/…     Connect and gRPC; curl -H 'Content-Type: application/json' -d '{}'
//	POST /grpc.reflection.v1…     gRPC server reflection, for tools such as grpcurl; v1alpha too
//
// The two pages of blocks also accept ?txs=none, ids or full, and ?raw=true. Errors are
// {"code": …, "message": …} with Connect's codes. For an unknown method the server returns
// Unimplemented before it has received the whole request.
//
// # Access
//
// The API listens on loopback, unless Config.Public allows other addresses. With [Access] it has
// TLS, and authenticates its clients before it reads a body. Each route requires the scope that
// scopes.go lists. Web pages of origins that Access does not list, which a browser on the same
// machine may show, cannot use it:
//
//   - The Host header must be an address or one of the node's own names, which are localhost,
//     the host of Config.Listen, Config.Hosts, and those of its certificate. This prevents DNS rebinding.
//   - Requests that a browser marks as cross-origin are refused. A page on one of Config.Hosts
//     is the node's own, even if a proxy replaces the Host header.
//
// # Limits
//
// The server limits:
//
//   - connections, streams and requests that wait for blocks, in total and from one address;
//   - the bytes and the transactions of a request, and the bytes of all requests together;
//   - the time for headers, for a request's body, and for reading an answer;
//   - the memory for making and sending answers, with one limit for large answers and another
//     for small ones.
//
// One address, except loopback, can use at most half of the memory and of the streams. A
// request waits a few seconds for memory. Then it is refused with a time to retry (Unavailable,
// or 503 with Retry-After). A stream uses memory for at most one block, and none between two
// blocks: it reads the next block from the ledger when the client has read the last one.
//
// A new connection is always accepted. If there are too many connections, the connection that
// has been idle longest is closed. If no connection is idle, the new connection can have only
// one request. The server answers it if it is for /healthz, /readyz or /metrics, which need no
// memory from the limits. Otherwise it refuses the request with a time to retry.
//
// While the processors are overloaded, submissions wait for their turn, and further ones stay in the
// sockets. Connections without a waiting submission, such as those of probes, are never delayed.
//
// A client that reads nothing of an answer for Config.Stall, or that reads it at less than half
// a Mbit/s, is disconnected. With HTTP/1 this closes the connection, and with HTTP/2 only the
// request's stream.
//
// # Proxies
//
// The server tells nginx not to buffer streams. A stream without data sends a heartbeat every
// 20 s, since proxies close connections without data. The heartbeat of a page is a space before
// the next line. The heartbeat of a method is an empty message, which is sent only if the request
// asks for heartbeats.
//
// # Goroutines
//
// The server has the goroutine of Run, one for the shutdown, one that polls the files of Access,
// with TLS one that accepts and one for each connection until its first byte, and those that net/http starts for
// connections and requests. All of them have ended when Run returns, except those of requests that
// take longer than Config.Grace. The contexts of these requests are then done.
package api
