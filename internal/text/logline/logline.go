// Package logline has the messages of the log lines that other code of the project parses: the testnet for
// its reports, and cmd/lab when it runs real processes.
//
// This package is for contributors.
package logline

// The messages of these log lines.
const (
	BlockAccepted = "block accepted" // its attributes are those of arrival.Accepted.Attrs
	NodeStarted   = "node started"
	PeerCutOff    = "peer cut off" // the attribute "peer" is the peer's ID; the other attributes describe the reason
)
