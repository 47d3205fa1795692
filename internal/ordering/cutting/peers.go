package cutting

// Peers is how an orderer's driver learns of the other peers. It is safe for concurrent use.
type Peers interface {
	// Network returns what is known now.
	Network() Network
	// Changed returns a channel that is closed when the result of Network changes.
	Changed() <-chan struct{}
	// Poll asks the neighbours for their heights, and does not wait for the answers.
	Poll()
}
