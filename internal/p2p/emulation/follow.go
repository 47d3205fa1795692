package emulation

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"
)

const (
	pollEvery     = 50 * time.Millisecond // how often a peer reads the table
	recentSeconds = 10                    // the period of State.Recent
	stateBytes    = 256                   // a State is padded to this size, so that one write replaces the last
	bufferBytes   = 4 << 20               // the receive buffer that a socket asks for
)

// Endpoint is a peer's place in a testnet with links.
type Endpoint struct {
	Dir     Dir
	Address netip.AddrPort
	peer    int
}

// Find returns a peer's emulated endpoint, or nil if it has none. A peer has one only if it listens on loopback, and the table of
// links in its home's parent directory lists its peer ID.
func Find(home, id string, listen []string) (*Endpoint, error) {
	isOnLoopback := slices.ContainsFunc(listen, func(multiaddr string) bool {
		_, ok := parseListen(multiaddr)
		return ok
	})
	if !isOnLoopback {
		return nil, nil
	}

	dir := Dir(filepath.Join(home, ".."))
	if _, err := os.Stat(dir.path(tableFile)); err != nil {
		return nil, nil // an ordinary peer needs no access to anything beside its home
	}
	t, err := dir.Read()
	if err != nil {
		return nil, err
	}

	peer := slices.IndexFunc(t.Peers, func(p Peer) bool { return p.ID == id })
	if peer < 0 {
		return nil, nil
	}
	return &Endpoint{Dir: dir, Address: t.Peers[peer].Address, peer: peer}, nil
}

// Multiaddr returns the only address on which the peer may listen.
func (e *Endpoint) Multiaddr() string { return fmt.Sprintf(listenFormat, e.Address.Port()) }

// ListenPacket opens the peer's socket, which follows the table until it is closed. It refuses every other address.
func (e *Endpoint) ListenPacket(address *net.UDPAddr) (net.PacketConn, error) {
	if address.String() != e.Address.String() {
		return nil, fmt.Errorf("no socket at %s: a peer with an emulated link has only the one at %s", address, e.Address)
	}
	conn, err := net.ListenUDP("udp4", address)
	if err != nil {
		return nil, err
	}
	_ = conn.SetReadBuffer(bufferBytes) // what a smaller buffer drops is counted in Counts.Late
	return e.wrap(conn)
}

// wrap puts a socket at the endpoint's address behind the peer's link.
func (e *Endpoint) wrap(conn *net.UDPConn) (net.PacketConn, error) {
	f := &follower{socket: &socket{conn: conn, shaper: newShaper(e.peer, time.Now())}, endpoint: e}
	if err := f.open(); err != nil {
		f.release()
		return nil, fmt.Errorf("following the links in %s: %w", e.Dir, err)
	}

	ctx, stop := context.WithCancel(context.Background())
	f.stop = stop
	f.running.Go(func() { f.run(ctx) })
	return f, nil
}

// follower is a socket that follows the table, and reports its State.
type follower struct {
	*socket
	endpoint *Endpoint
	stop     func()
	running  sync.WaitGroup

	root      *os.Root // stays valid when the testnet's directory is renamed
	stateFile *os.File
	state     State
	rawTable  []byte
	history   [recentSeconds]Counts // the totals of the last seconds, oldest first
}

// open locks the peer's state, and then reads the table.
func (f *follower) open() (err error) {
	if f.root, err = os.OpenRoot(f.endpoint.Dir.path("")); err != nil {
		return err
	}
	if f.stateFile, err = f.root.OpenFile(stateFile(f.endpoint.peer), os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o644); err != nil {
		return err
	}
	if err := flock(f.stateFile, syscall.LOCK_EX); err != nil {
		return err
	}
	return f.follow()
}

// run polls and reports until ctx is done. After an error the last table stays in force, and Dir.Change names the peer.
func (f *follower) run(ctx context.Context) {
	polls := time.Tick(pollEvery)
	seconds := time.Tick(time.Second)
	for {
		select {
		case <-ctx.Done():
			return
		case <-polls:
			_ = f.follow()
		case <-seconds:
			f.count()
			_ = f.report()
		}
	}
}

// follow applies the table if it has changed, and then reports its revision.
func (f *follower) follow() error {
	raw, err := f.root.ReadFile(tableFile)
	if err != nil {
		return err
	}
	if f.rawTable != nil && bytes.Equal(raw, f.rawTable) {
		return nil
	}

	t := new(Table)
	if err := json.Unmarshal(raw, t); err != nil {
		return err
	}
	if t.peerAt(f.endpoint.Address) != f.endpoint.peer {
		return fmt.Errorf("%s no longer has peer %d", tableFile, f.endpoint.peer)
	}

	f.setTable(t)
	f.rawTable = raw
	f.state.Revision = t.Revision
	return f.report()
}

// count updates the state's counts at the end of a second.
func (f *follower) count() {
	total, oldest := f.counts(), f.history[0]
	f.state.Total = total
	f.state.Recent = Counts{Packets: total.Packets - oldest.Packets, Late: total.Late - oldest.Late}

	copy(f.history[:], f.history[1:])
	f.history[recentSeconds-1] = total
}

// report writes the state in place, since the lock belongs to the file.
func (f *follower) report() error {
	raw, err := json.Marshal(f.state)
	if err != nil {
		return err
	}
	_, err = f.stateFile.WriteAt(fmt.Appendf(nil, "%-*s\n", stateBytes, raw), 0)
	return err
}

// Close implements net.PacketConn.
func (f *follower) Close() error {
	f.stop()
	f.running.Wait()
	return f.release()
}

// release closes the socket, and then the files that are open.
func (f *follower) release() error {
	err := f.conn.Close()
	if f.stateFile != nil {
		f.stateFile.Close()
	}
	if f.root != nil {
		f.root.Close()
	}
	return err
}
