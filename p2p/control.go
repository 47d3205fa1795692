package p2p

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"golang.org/x/time/rate"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/internal/machine/signer"
	"grapevine/p2p/membership"
	"grapevine/p2p/wire"
)

// The protocol versions that this software speaks.
const (
	versionLow  = 10
	versionHigh = VersionArrivalDetails
)

// VersionObserve is the lowest protocol version with message.Observe and message.Arrivals.
const VersionObserve = 11

// VersionUpgrade is the lowest protocol version of peers that read headers of version 3.
const VersionUpgrade = 12

// VersionSnapshot is the lowest protocol version of peers that send snapshots: see message.GetRange.
const VersionSnapshot = 13

// VersionTxIDs is the lowest protocol version of peers that send the transaction IDs of blocks: see message.GetRange. They also
// know refutations of evidence: see chain.CutRefutation.
const VersionTxIDs = 14

// VersionBFT is the lowest protocol version of peers that know BFT ordering and its markers: see chain.SetOrdering.
// They also keep separate shard trees for each orderer, and move to a new parent before a planned disconnection: see message.Stripes and message.Graft.
const VersionBFT = 15

// VersionRouting is the lowest protocol version of peers that route transactions towards the orderers: see message.Routes.
const VersionRouting = 16

// VersionTags is the lowest protocol version of peers that exchange the tags of members: see membership.Tags.
const VersionTags = 17

// VersionWriters is the lowest protocol version of peers that know changes of the writers: see chain.SetWriteAccess.
const VersionWriters = 17

// VersionApplications is the lowest protocol version of peers that know chain.SetIdleInterval and chain.SetSkipping.
const VersionApplications = 18

// VersionPartialSeals is the lowest protocol version of peers that assemble a seal from single signatures: see message.Seal.
const VersionPartialSeals = 19

// versionPieces is the lowest protocol version of peers that read messages from datagrams: see package fec.
const versionPieces = 19

// VersionSlices is the lowest protocol version of peers that relay and join slices of batches: see message.Manifest.
const VersionSlices = 20

// VersionBlockRules is the lowest protocol version of peers that know the rules of a genesis of version 5:
// chain.SetMaxBlockGas, chain.SetMinBlockInterval and chain.SkipNothing.
const VersionBlockRules = 21

// VersionPredecessors is the lowest protocol version of peers that read the predecessors of transactions, signed
// manifests, and all fields of message.Relaying.
const VersionPredecessors = 22

// VersionArrivalDetails is the lowest protocol version of peers that read the details in message.Arrivals.
const VersionArrivalDetails = 23

// ErrSameIdentity is matched by Run's error if a node that started earlier runs with the
// same identity in the same network.
var ErrSameIdentity = errors.New("another node runs with this identity")

// hello returns this host's Hello.
func (h *Host) hello() wire.Hello {
	tip, base := h.cfg.Status()
	return wire.Hello{
		Genesis:     h.cfg.Network.ID,
		VersionLow:  h.versionLow,
		VersionHigh: h.versionHigh,
		Software:    h.cfg.Software,
		Tip:         tip,
		Base:        base,
		Clock:       time.Now(),
		Instance:    h.instance,
		Started:     h.started,
	}
}

// check checks the Hello of a peer. If the peer is compatible, it returns nil. Otherwise it returns the
// Goodbye for the peer, and an explanation for the operator of this host.
func (h *Host) check(hello wire.Hello) (*wire.Goodbye, string) {
	if hello.Genesis != h.cfg.Network.ID {
		return h.otherNetwork(hello.Genesis)
	}
	if hello.VersionLow <= h.versionHigh && hello.VersionHigh >= h.versionLow {
		return nil, ""
	}
	textForPeer := fmt.Sprintf("no common version: you speak %d to %d, I speak %d to %d",
		hello.VersionLow, hello.VersionHigh, h.versionLow, h.versionHigh)
	textForOperator := fmt.Sprintf("the peer speaks protocol versions %d to %d (%s), we speak %d to %d: update the older of the two",
		hello.VersionLow, hello.VersionHigh, hello.Software, h.versionLow, h.versionHigh)
	return &wire.Goodbye{Code: wire.WrongVersion, Text: textForPeer}, textForOperator
}

// otherNetwork returns the results of check for a peer with another genesis. If the two genesis files differ only in their
// formatting, an editor has changed one of the files, and both texts say which file.
func (h *Host) otherNetwork(theirs block.ID) (*wire.Goodbye, string) {
	ours := h.cfg.Network.ID
	form, same := h.cfg.Network.FormOf(theirs)
	ownForm, _ := h.cfg.Network.FormOf(ours)
	textForPeer := fmt.Sprintf("other network: your genesis is %s, mine is %s", theirs, ours)
	textForOperator := fmt.Sprintf("the peer is in another network: its genesis is %s, ours is %s; start with that network's genesis.json, or take the peer out of bootstrap", theirs, ours)
	const changed = "an editor or a copy has changed it, and its bytes are the network's identity; "
	switch {
	case same && form != "":
		textForPeer = fmt.Sprintf("other network: your genesis.json says the same as mine, but has %s", form)
		textForOperator = fmt.Sprintf("the peer's genesis.json says the same as ours, but has %s: "+changed+"give its operator a copy of ours, byte for byte, to make a new home with", form)
	case same:
		textForPeer = fmt.Sprintf("other network: my genesis.json says the same as yours, but has %s", ownForm)
		textForOperator = fmt.Sprintf("our genesis.json says the same as the peer's, but has %s: "+changed+"get a copy of the peer's, byte for byte, and make a new home with it: peer init --genesis FILE, and --key to keep this identity", ownForm)
	}
	return &wire.Goodbye{Code: wire.WrongNetwork, Text: textForPeer}, textForOperator
}

// readControl reads and handles the messages of the control lane. The first message must be a Hello or a Goodbye.
func (l *link) readControl(s network.Stream) error {
	select {
	case <-l.registered: // the loop must receive linkUp before all other events of the link
	case <-l.closing:
		return io.EOF
	}
	r := wire.NewReader(s, wire.MaxControl)
	if err := s.SetReadDeadline(time.Now().Add(l.host.timing.hello)); err != nil {
		return err
	}
	probes := 0
	usualMeter, tagMeter := newMeter(time.Now()), newMeter(time.Now())
	for first := true; ; first = false {
		_, raw, err := l.readMessage(wire.Control, s, r)
		if err != nil {
			return err
		}
		l.noteReceived(wire.Control, raw)
		m, err := wire.DecodeControl(raw)
		if err != nil {
			return err
		}
		_, isHello := m.(wire.Hello)
		_, isGoodbye := m.(wire.Goodbye)
		if isHello != first && !isGoodbye {
			return fmt.Errorf("%w: %T at the wrong time", wire.ErrMalformed, m)
		}
		if _, isProbe := m.(wire.Probe); isProbe {
			probes++
			if probes > maxProbes {
				return fmt.Errorf("%w: more than %d probes", wire.ErrMalformed, maxProbes)
			}
		}
		meter := &usualMeter
		if b, ok := m.(wire.Membership); ok && membership.IsTags(b) {
			meter = &tagMeter
		}
		if !isGoodbye {
			switch meter.take(time.Now()) {
			case farAboveLimit:
				l.host.Charge(l.peer, Flooding, "too many messages of the control lane")
				continue
			case aboveLimit:
				continue
			}
		}
		if !l.handleControl(m) {
			return errGoodbye
		}
	}
}

// The rate limit of a neighbour's control messages. The limit is needed because a message may contain signatures
// to verify. The limit suffices for a few membership exchanges a second, heartbeats, and the selection between
// duplicate connections. Messages above the limit are ignored. If more than controlTolerance messages are
// above the limit, the peer is charged with an offence. Messages about tags are counted separately.
const (
	controlBurst     = 64
	controlPerSec    = 8
	controlTolerance = 16
	// maxControlBurst is the maximum burst after a quiet period. A QUIC connection survives outages of up to
	// 30 seconds. After an outage, all messages that were sent during the outage arrive at once.
	maxControlBurst = controlBurst + 30*controlPerSec
)

// controlMeter limits the rate of control messages.
type controlMeter struct{ bucket *rate.Limiter }

// rating is the result of the rate limit for a message.
type rating uint8

const (
	withinLimit   rating = iota
	aboveLimit           // ignore the message
	farAboveLimit        // ignore the message, and charge the sender
)

// newMeter returns a controlMeter that allows controlBurst messages at once.
func newMeter(now time.Time) controlMeter {
	return controlMeter{newBucket(now, controlPerSec, controlBurst, maxControlBurst)}
}

// take takes a token for a message, even if none is left. The bucket's debt then counts the messages above the limit.
func (m *controlMeter) take(now time.Time) rating {
	m.bucket.ReserveN(now, 1)
	debt := -m.bucket.TokensAt(now)
	switch {
	case debt <= 0:
		return withinLimit
	case debt <= controlTolerance:
		return aboveLimit
	}

	// The charge settles the debt, so the next charge takes as many messages again.
	m.bucket = newBucket(now, controlPerSec, 0, maxControlBurst)
	return farAboveLimit
}

// maxProbes is the maximum number of Probes over a connection. The number is limited because each reply needs a
// signature. A peer sends one Probe for each duplicate connection, and duplicate connections are rare.
const maxProbes = 64

// errGoodbye is the cause of a link's end after the peer has sent a Goodbye.
var errGoodbye = errors.New("the peer said goodbye")

// handleControl handles a message of the control lane. It returns false after a Goodbye, which is the
// last message.
func (l *link) handleControl(m wire.ControlMessage) bool {
	h := l.host
	switch m := m.(type) {
	case wire.Hello:
		m.Software = printable(m.Software)
		if g, text := h.check(m); g != nil {
			h.logIncompatible(l, text)
			l.closeWith(*g)
			return true // continue to read until the peer closes the connection
		}
		l.updateClockOffset(time.Now(), m.Clock, time.Time{})
		l.mu.Lock()
		l.hello = &m
		l.mu.Unlock()
		h.post(helloReceived{l, m})
	case wire.Begin:
		h.post(beginReceived{l})
	case wire.Probe:
		wouldOccupySigner := signer.Key(h.cfg.Key).IsExternal() && !h.cfg.Network.admits(l.remote())
		if !wouldOccupySigner {
			l.sendControl(h.probeReply(m.Rival))
		}
	case wire.ProbeReply:
		if !sig.Verify(l.key(), wire.DomainProbeReply, h.cfg.Network.ID, m.SignedBytes(), m.Signature) {
			h.Charge(l.peer, Forged, "wrong signature on a probe reply")
			break
		}
		h.post(probeReplyReceived{l, m})
	case wire.Membership:
		l.receiveMembership(m)
	case wire.Goodbye:
		m.Text = printable(m.Text)
		h.onGoodbye(l, m)
		return false
	case wire.Keepalive:
		l.updateClockOffset(time.Now(), m.SenderClock, m.ReceiverClock)
	}
	return true
}

// probeReply returns the signed answer to a Probe.
func (h *Host) probeReply(rival uint64) wire.ProbeReply {
	a := wire.ProbeReply{Instance: h.instance, Started: h.started, Rival: rival}
	a.Signature = h.cfg.Key.Sign(wire.DomainProbeReply, h.cfg.Network.ID, a.SignedBytes())
	return a
}

// onGoodbye logs the reason of a Goodbye and the remedy. If the Goodbye proves that an older node
// runs with this host's identity, onGoodbye stops the host.
func (h *Host) onGoodbye(l *link, g wire.Goodbye) {
	h.metrics.goodbyes.WithLabelValues(g.Code.String(), "in").Inc()
	log := h.log.With("peer", l.peer, "addr", l.conn.RemoteMultiaddr().String(), "code", g.Code.String(), "text", g.Text)
	switch g.Code {
	case wire.Leaving, wire.Surplus:
		log.Debug("peer said goodbye")
	case wire.WrongNetwork:
		h.logIncompatible(l, "the peer is in another network: "+strings.TrimPrefix(g.Text, "other network: ")+"; start with that network's genesis.json, or take the peer out of bootstrap")
	case wire.WrongVersion:
		h.logIncompatible(l, "the peer is of another version: "+g.Text+"; update the older of the two")
	case wire.NotAdmitted:
		l.fail(errNotAdmitted)
		h.admission.reportNotAdmitted(fmt.Sprintf("%s, says peer %s", g.Text, l.peer))
	case wire.SameIdentity:
		if h.provesOlderRival(g.Rival) {
			h.post(rivalProven{*g.Rival, l.peer})
		} else {
			log.Warn("peer claims, without proof, that an older node has our identity")
		}
	default:
		log.Warn("peer said goodbye")
	}
}

// provesOlderRival reports whether a ProbeReply proves that a node that started earlier runs with
// this host's identity.
func (h *Host) provesOlderRival(rival *wire.ProbeReply) bool {
	return rival != nil &&
		rival.Rival == h.instance && rival.Instance != h.instance &&
		sig.Verify(h.cfg.Key.Public(), wire.DomainProbeReply, h.cfg.Network.ID, rival.SignedBytes(), rival.Signature) &&
		isOlder(rival.Started, rival.Instance, h.started, h.instance)
}

// logIncompatible logs that a peer can never be a neighbour. If this host has dialled the peer, the line is
// an error, since the operator has to correct an address.
func (h *Host) logIncompatible(l *link, text string) {
	args := []any{"peer", l.peer, "addr", l.conn.RemoteMultiaddr().String(), "err", text}
	if l.outbound() {
		h.log.Error("cannot connect", args...)
	} else {
		h.log.Debug("refused a peer", args...)
	}
}
