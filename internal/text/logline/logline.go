// Package logline has the messages of the log lines that other code of the project parses: the testnet for
// its reports, and cmd/lab when it runs real processes.
//
// This package is for contributors.
package logline

// The messages of these log lines.
const (
	BlockAccepted = "block accepted" // its attributes are those of arrival.Accepted.Attrs
	NodeStarted   = "node started"
	NodeStopped   = "node stopped"
	GossipChanged = "gossip changed" // its attributes are the settings mode, fanout, pull_every and log_gossip
	PeerCutOff    = "peer cut off"   // the attribute "peer" is the peer's ID; the other attributes describe the reason
)

// BeginningAtSnapshot says that the peer skips the blocks up to the attribute "height".
const BeginningAtSnapshot = "beginning the chain at a snapshot"

// The lines of the setting log_gossip. Their attribute "id" is a block's short ID. docs/log-messages.md lists the others.
const (
	BlockPushed      = "block pushed"
	DuplicatePush    = "duplicate push"
	PullSent         = "pull sent"
	PullAnswered     = "pull answered"
	PullFoundNothing = "pull found nothing"
)

// The lines about members' states. The attribute "peer" is the member's ID.
const (
	MemberJoined   = "member has joined"
	MemberSuspect  = "member is suspect"
	MemberDead     = "member is dead"
	MemberLeft     = "member has left"
	MemberBack     = "member is back"
	MembersChanged = "more members have changed" // counts the changes that have no lines of their own
)

// NeighbourUp says that there is a connection to the peer whose ID is in the attribute "peer".
const NeighbourUp = "neighbour up"

// The lines about the leader, whose ID is in the attribute "leader".
const (
	LeaderKnown    = "the orderers have a leader"
	LeaderReplaced = "the orderers replace their leader"
)
