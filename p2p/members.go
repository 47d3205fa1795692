package p2p

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"

	"grapevine/block"
	"grapevine/durable"
	"grapevine/internal/files/homefile"
	"grapevine/internal/p2p/address"
	"grapevine/internal/p2p/upkeep"
	"grapevine/p2p/membership"
	"grapevine/p2p/wire"
)

// Member is a row of the membership table. For a neighbour, it includes information from the connection.
type Member struct {
	Peer      wire.PeerID
	State     string   // tentative, alive, suspect, dead or left
	Neighbour bool     // the member is connected to this host
	Addrs     []string // without /p2p/<id>
	Height    uint64   // height of the tip of the member's ledger
	Base      uint64   // lowest height in the member's ledger
	Pool      uint64   // number of transactions in the member's pool
	Orderer   bool
	Software  string    // name and version of the software
	API       string    // base URL of the member's API, if it is public
	LastHeard time.Time // when the member sent the latest heartbeat or record that this host has received; zero: none
	// ClockOffset estimates the time by which a neighbour's clock is ahead of this machine's clock. It is negative if the
	// neighbour's clock is behind, and 0 if the measurements are consistent with equal clocks.
	ClockOffset time.Duration
	Protocol    uint32            // highest protocol version of a neighbour; 0: the member is no neighbour
	Selected    bool              // the member is a neighbour that this host has dialled, or that bootstrap or the genesis names
	Name        string            // see Host.Name
	Tags        map[string]string // see Host.Tags

	// Deprecated: use LastHeard.
	Word time.Time
	// Deprecated: use ClockOffset.
	Ahead time.Duration
	// Deprecated: use Selected.
	Named bool
}

// Silent returns the time since the last sign of life of a suspect or dead member. It returns zero for other members.
func (m Member) Silent(now time.Time) time.Duration {
	if m.State != membership.Suspect.String() && m.State != membership.Dead.String() {
		return 0
	}
	return now.Sub(m.LastHeard)
}

// Members returns the membership table, this host included, sorted by key. It is empty
// unless the host runs.
func (h *Host) Members() []Member {
	return query(h, func(now time.Time) (out []Member) {
		for _, m := range h.members.Members() {
			out = append(out, h.describeMember(now, m))
		}
		return out
	})
}

// maxPeerID is the maximum length of a peer ID that is decoded, since decoding takes quadratic time. Peer IDs of
// Ed25519 keys have 52 characters.
const maxPeerID = 64

// queryMember is like query, for a question about a peer. It returns the zero value if the peer is not in the membership table.
func queryMember[T any](h *Host, p wire.PeerID, ask func(now time.Time, m membership.Member) T) (none T) {
	if len(p) > maxPeerID {
		return none
	}
	id, err := peer.Decode(string(p))
	if err != nil {
		return none
	}
	key, err := keyOf(id)
	if err != nil {
		return none
	}
	return query(h, func(now time.Time) T {
		if m, found := h.members.Member(key); found {
			return ask(now, m)
		}
		return none
	})
}

// Member returns a peer's row of the membership table. It returns the zero value if the peer is not in the table, or
// if the host does not run.
func (h *Host) Member(p wire.PeerID) Member { return queryMember(h, p, h.describeMember) }

// Diagnosis explains a member's state.
type Diagnosis struct {
	Member
	Known       bool          // whether the peer is in the membership table
	Interval    time.Duration // average interval between the member's heartbeats, records and connections
	Now         Judgement     // the current state
	History     []Judgement   // the latest changes of the state, oldest first
	Accusers    int           // number of votes that suspect the member now
	Voters      int           // number of all votes; several peers may share a vote
	Equivocated bool          // the member has recently signed two records with the same version
}

// Judgement is a membership.Judgement with peer IDs instead of public keys.
type Judgement struct {
	At       time.Time
	State    string
	Silent   time.Duration
	Phi      float64
	Accusers []wire.PeerID
}

// Diagnose explains a peer's state. In the result, Known is false if the peer is not in the membership table, or if
// the host does not run.
func (h *Host) Diagnose(p wire.PeerID) Diagnosis {
	return queryMember(h, p, func(now time.Time, m membership.Member) Diagnosis {
		d, _ := h.members.Diagnose(now, m.Owner)
		out := Diagnosis{
			Member: h.describeMember(now, m), Known: true, Interval: d.Interval, Now: judgementView(d.Now),
			Accusers: d.Accusers, Voters: d.Voters, Equivocated: d.Equivocated,
		}
		for _, j := range d.History {
			out.History = append(out.History, judgementView(j))
		}
		return out
	})
}

// FindBlock connects this host to members that have the block at a height, if no neighbour has it. The connections last until FindBlock
// is called for a block that these members do not have. Height zero means that no block is needed. FindBlock returns false if no live
// member has the block.
func (h *Host) FindBlock(height uint64) (found bool) {
	return query(h, func(now time.Time) bool { return h.members.FindBlock(now, height) })
}

// Event is a message that a member has broadcast to all others.
type Event struct {
	From    wire.PeerID
	Name    string
	Payload []byte
}

// ErrNotRunning is returned by Broadcast if Run was not called yet, or has ended.
var ErrNotRunning = errors.New("the node is not running")

// Broadcast sends an event to all members. See membership.Event.Check for the limits of an event. Errors may match
// membership.ErrTooManyEvents, ErrNoNeighbours or ErrNotRunning.
func (h *Host) Broadcast(name string, payload []byte) error {
	e := membership.Event{Name: name, Payload: payload}
	answer := query(h, func(now time.Time) *error { // a pointer, so that nil means that the host does not run
		err := e.Check()
		switch {
		case err != nil:
		case len(h.members.Neighbours()) == 0:
			err = fmt.Errorf("event %q was not sent: %w, and events are not stored; see peer members", e.Name, ErrNoNeighbours)
		default:
			err = h.members.Broadcast(now, e)
		}
		return &err
	})
	if answer == nil {
		return ErrNotRunning
	}
	return *answer
}

// ErrNoNeighbours is matched by Broadcast's error if the host has no neighbour to which it could send the event.
var ErrNoNeighbours = errors.New("this peer has no neighbours")

// query calls a function in the loop, and waits for its result. It returns the zero value unless the host runs.
func query[T any](h *Host, ask func(now time.Time) T) (none T) {
	h.table.mu.RLock()
	running := h.handler != nil
	h.table.mu.RUnlock()
	if !running {
		return none
	}
	answer := make(chan T, 1)
	h.post(call(func(now time.Time) { answer <- ask(now) }))
	select {
	case a := <-answer:
		return a
	case <-h.done:
		return none
	}
}

// judgementView converts the public keys in a judgement to peer IDs.
func judgementView(j membership.Judgement) Judgement {
	out := Judgement{At: j.At, State: j.State.String(), Silent: j.Silent, Phi: j.Phi}
	for _, k := range j.Accusers {
		out.Accusers = append(out.Accusers, PeerIDFromKey(k))
	}
	return out
}

// describeMember converts a row of the membership table, and adds information from the link if the member is a neighbour.
func (h *Host) describeMember(now time.Time, m membership.Member) Member {
	out := Member{
		Peer: PeerIDFromKey(m.Owner), State: m.State.String(), Neighbour: m.Linked && m.Owner != h.cfg.Key.Public(),
		Height: m.Height, Base: m.Base, Pool: m.Pool, Orderer: m.Orderer,
		Software: printable(m.Software), API: printable(m.API), LastHeard: m.LastHeard,
	}
	if out.Tags = h.Tags(out.Peer); isName(out.Tags[NameTag]) {
		out.Name = out.Tags[NameTag]
	}
	for _, a := range m.Addrs {
		out.Addrs = append(out.Addrs, printable(a))
	}
	if m.Owner == h.cfg.Key.Public() {
		out.Height, out.Base = h.cfg.Status()
		out.Protocol = h.versionHigh
	}
	if l := h.table.neighbourLink(out.Peer); l != nil {
		out.Height = max(out.Height, l.peerHello().Tip) // the record may be some seconds old
		out.ClockOffset, out.Selected, out.Protocol = l.clockOffsetAt(now).estimate(), l.selected, l.peerHello().VersionHigh
	}
	out.Word, out.Ahead, out.Named = out.LastHeard, out.ClockOffset, out.Selected
	return out
}

// startMembership creates the membership core, which selects the peers to dial.
func (h *Host) startMembership(now time.Time) error {
	incarnation, err := nextIncarnation(h.cfg.Dir, now, nil)
	if err != nil {
		return err
	}
	rules := h.cfg.Network.rules()
	cfg := membership.Config{
		Self:         h.cfg.Key.Public(),
		Sign:         func(b []byte) block.Signature { return h.cfg.Key.Sign(block.DomainRecord, h.cfg.Network.ID, b) },
		SignTags:     func(b []byte) block.Signature { return h.cfg.Key.Sign(block.DomainTags, h.cfg.Network.ID, b) },
		Incarnation:  incarnation,
		Orderers:     rules.Orderers,
		Permissioned: rules.Permissioned,
		Info:         h.info(),
		MaxMembers:   h.cfg.MaxMembers,
		Active:       h.cfg.Neighbours,
		FullMeshMax:  2 * h.cfg.Neighbours,
		MayDial:      h.admission.mayDial,
		Drain:        true,
		ReportStates: true,
		ReportJoins:  true,
	}
	for _, info := range h.addrs.bootstrap {
		key, err := keyOf(info.ID)
		if err != nil {
			return fmt.Errorf("bootstrap: %w", err)
		}
		cfg.Bootstrap = append(cfg.Bootstrap, membership.Contact{Key: key, Addrs: addrTexts(info.Addrs)})
	}
	var seed [32]byte
	rand.Read(seed[:]) // crypto/rand guarantees that Read never fails
	h.members = membership.New(now, cfg, seed)
	h.admission.members = h.members
	return nil
}

// info returns the current content of the host's own member record.
func (h *Host) info() membership.Info {
	i := membership.Info{
		Addrs:    h.published(),
		Orderer:  h.cfg.Network.rules().IsOrderer(h.cfg.Key.Public()),
		Software: h.cfg.Software,
	}
	i.Height, i.Base = h.cfg.Status()
	h.cfg.Describe(&i)
	// Omit invalid fields, since other peers would refuse the whole record because of one invalid field.
	i.Addrs, _ = address.Fit(i.Addrs) // Describe may have changed them
	record := membership.Record{Version: 1, Info: i}
	if record.Check() != nil { // of the fields that Describe sets, only the API can be invalid
		i.API = ""
	}
	return i
}

func addrTexts(addrs []ma.Multiaddr) []string {
	var out []string
	for _, a := range addrs {
		out = append(out, a.String())
	}
	return out
}

// tickMembership performs the due actions of the membership core, and carries out its effects.
func (h *Host) tickMembership(now time.Time) error {
	if !now.Before(h.nextDescribe) {
		h.nextDescribe = now.Add(upkeep.DescribeEvery)
		h.members.Update(now, h.info())
	}
	if err := h.tags.publish(now, h.members); err != nil {
		return err
	}
	if d := h.members.Deadline(); !d.IsZero() && !now.Before(d) {
		h.members.Tick(now)
	}
	h.memberLog.tick(now, h.log, h.members.Size())
	return h.applyMembership(now)
}

// applyMembership carries out the effects of the membership core.
func (h *Host) applyMembership(now time.Time) error {
	for _, e := range h.members.Effects() {
		switch e := e.(type) {
		case membership.Send:
			l := h.table.neighbourLink(PeerIDFromKey(e.To))
			if l != nil {
				l.sendMembership(e.Message)
			}
		case membership.Connect:
			h.connect(now, e.Contact)
		case membership.Drain:
			h.table.drain(PeerIDFromKey(e.Key), h.handler)
		case membership.Release:
			h.release(e.Key)
		case membership.StateChanged:
			h.table.setDead(PeerIDFromKey(e.Key), e.State == membership.Dead)
			h.memberLog.add(now, h.log, e, h.members.Size())
		case membership.Joined:
			isStored := func(c membership.Contact) bool { return c.Key == e.Key }
			if !slices.ContainsFunc(contactsOf(h.lastNeighbours), isStored) { // else only this peer's restart has made it new
				h.memberLog.joined(now, h.log, e, h.members.Size())
			}
		case membership.Equivocation:
			h.log.Warn("member signs two records under one version", "peer", PeerIDFromKey(e.Key))
		case membership.EventReceived:
			payload := bytes.Clone(e.Payload) // the record, which is still forwarded, shares the original payload
			h.cfg.OnEvent(Event{PeerIDFromKey(e.From), printable(e.Name), payload})
		case membership.TagsChanged:
			h.onTagsChanged(e)
		case membership.Persist:
			// Writing a file blocks the loop, but this is rare. The incarnation must be durable before the next effect.
			if err := saveIncarnation(h.cfg.Dir, e.Incarnation, nil); err != nil {
				return err
			}
			h.log.Warn("received an own member record that is newer than this start: incarnation raised", "incarnation", e.Incarnation)
		default:
			panic(fmt.Sprintf("p2p: membership effect of type %T", e))
		}
	}
	return nil
}

// connect starts to dial a peer, or dials it again at its current addresses.
func (h *Host) connect(now time.Time, c membership.Contact) {
	id, err := peer.Decode(string(PeerIDFromKey(c.Key)))
	if err != nil {
		return // not a valid key: no peer can have this key
	}
	info := peer.AddrInfo{ID: id}
	for _, a := range c.Addrs {
		if m, err := ma.NewMultiaddr(a); err == nil {
			info.Addrs = append(info.Addrs, m)
		}
	}
	linked := h.pairings.byPeer[wire.PeerID(id.String())] != nil
	h.dials.add(info, linked)
	if h.dials.hasten(now, id) {
		h.cancelDial[id]()
	}
}

// release stops dialling a peer, and closes the connections to the peer that this host has dialled. It does
// not close inbound connections, since the peer may need them.
func (h *Host) release(k block.PublicKey) {
	p := PeerIDFromKey(k)
	id, err := peer.Decode(string(p))
	if err != nil {
		return // no peer can have this key
	}
	h.dials.remove(id)
	for _, l := range h.pairings.links {
		if l.peer == p && l.outbound() {
			l.closeWith(wire.Goodbye{Code: wire.Surplus, Text: "no longer selected as a neighbour"})
		}
	}
	h.forgetAddrs(id)
}

// forgetAddrs removes a peer from libp2p's peerstore, which would otherwise store the peer permanently. It
// does nothing while the peer is connected or has to be dialled.
func (h *Host) forgetAddrs(id peer.ID) {
	if h.pairings.byPeer[wire.PeerID(id.String())] == nil && h.dials.find(id) == nil {
		h.libp2p.Peerstore().ClearAddrs(id)
		h.libp2p.Peerstore().RemovePeer(id)
	}
}

// reportDialFailure tells the membership core that a dial has failed, or that the dialled peer did not become a neighbour.
func (h *Host) reportDialFailure(now time.Time, id peer.ID) {
	if key, err := keyOf(id); err == nil {
		h.members.DialFailed(now, key)
	}
}

// hasLeft reports whether a member has stopped cleanly, which explains why it cannot be reached.
func (h *Host) hasLeft(id peer.ID) bool {
	key, err := keyOf(id)
	state, isKnown := h.members.State(key)
	return err == nil && isKnown && state == membership.Left
}

func (a addresses) isBootstrap(id peer.ID) bool {
	return slices.ContainsFunc(a.bootstrap, func(i peer.AddrInfo) bool { return i.ID == id })
}

// IncarnationFile is the name of the file in Config.Dir that contains the incarnation.
const IncarnationFile = homefile.Incarnation

// SavedIncarnation reads the incarnation of the last start from a directory. An incarnation is a
// time in nanoseconds since 1970. SavedIncarnation returns 0 if none is stored.
func SavedIncarnation(dir string) (uint64, error) {
	path := filepath.Join(dir, IncarnationFile)
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, fmt.Errorf("reading incarnation: %w", err)
	}
	last, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64)
	if err != nil {
		return 0, fmt.Errorf("incarnation %s: want a number; remove the file, and the clock is taken instead: %w", path, err)
	}
	return last, nil
}

// nextIncarnation determines and stores the incarnation of this start. This is the current time, or
// the last incarnation plus one if that is greater.
func nextIncarnation(dir string, now time.Time, steps durable.Steps) (uint64, error) {
	next := uint64(now.UnixNano())
	if dir == "" {
		return next, nil
	}
	last, err := SavedIncarnation(dir)
	if err != nil {
		return 0, err
	}
	next = max(next, last+1)
	return next, saveIncarnation(dir, next, steps)
}

// saveIncarnation stores the incarnation durably. The host must call it before the first message with
// the incarnation.
func saveIncarnation(dir string, n uint64, steps durable.Steps) error {
	if dir == "" {
		return nil
	}
	if err := steps.Replace(filepath.Join(dir, IncarnationFile), fmt.Appendln(nil, n), 0o600); err != nil {
		return fmt.Errorf("storing incarnation: %w", err)
	}
	return nil
}
