package ordering

import "grapevine/internal/ordering/cutting"

// Peers is how an orderer learns of the other peers, so that it can pace its blocks. Its methods are Network() Network, which returns
// what is known now, Changed() <-chan struct{}, whose channel is closed when that changes, and Poll(), which asks the neighbours for their
// heights without waiting. It is safe for concurrent use. The method Peers of dissemination.Driver returns one.
type Peers = cutting.Peers

// Network is what an orderer knows of the other peers: their number, their distance and their progress. The zero value means that there
// are none.
type Network = cutting.Network
