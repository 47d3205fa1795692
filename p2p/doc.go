// Package p2p connects a peer to other peers. It runs one libp2p host, and manages the
// neighbours, their lanes and the GossipSub topic for transactions. Only this package, its
// parts in internal/p2p, and package genesis, for peer IDs, import libp2p in a node.
//
// The package is for package node. A program that embeds a node needs only its types. docs/spec/transport.md specifies connections, the
// handshake and admission, and docs/spec/penalties.md the scores.
//
// # Connections
//
// The connection gater closes connections to peers that the network's rules do not admit, or whose score is too low. A host whose
// rules may be outdated also dials peers that they do not admit: see admission.go. Every other connection becomes a link. PeerUp
// is called when the handshake has selected it.
//
// Three parts are cores, that is, structs without I/O: pairing selects between connections,
// penalty.Scores has the peers' scores, and dials schedules dials with back-off. The package
// p2p/membership decides which peers to dial. Its messages use the control lane.
//
// # Lanes
//
// Each lane has one stream per direction. The first message in a direction opens the stream.
// Each lane also has an outgoing queue with a maximum size in bytes, a writing goroutine and
// a reading goroutine. So a slow peer does not delay other peers, and a slow lane does not
// delay other lanes. Send returns false if a message does not fit into the queue. If a
// control message does not fit, the connection is closed. If a stream fails, its connection
// is closed too: PeerDown is called, and the peer that dialled the connection dials again.
// The same happens to a QUIC connection that makes no progress although its peer is reachable: see stall.go.
//
// On a QUIC connection that loses packets, small urgent messages travel as datagrams with parity instead: see pieces.go and
// package fec. The handler still receives a lane's messages once, in order, and one at a time.
//
// # Goroutines
//
//	goroutine               how many             ends when
//	loop                    1                    Run's context is done, or an error ends the host
//	link.run                1 per connection     the link is closed, and the link's other goroutines have ended
//	link.writeLane          1 per lane and link  its stream fails, or the queue is closed
//	stream handlers         1 per lane and link  its stream fails
//	link.readDatagrams      1 per link in use    the link is closed
//	link.watchForStalls     1 per QUIC link in use, and 2 for its checks   the link is closed
//	link.measureByPings     1 per TCP link in use   the link is closed
//	link.deliverPieces      1 per lane at most   the lane's next message is incomplete
//	link.start              1 per link in use    PeerUp has returned
//	dial                    1 per dial, 16 at most   the dial ends
//	inquiries.serve         1 per inquiry, and 1 per peer and address in it   it is answered, or the loop has ended
//	saveNeighbours          1                    Run's context is done
//	topic.followSubscriptions  1                 Run's context is done
//	discover, with MDNS     1                    Run's context is done
//
// libp2p with its mDNS service, QUIC and GossipSub start further goroutines, which end when the host is closed.
package p2p
