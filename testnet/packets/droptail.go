package packets

import (
	"net"
	"sync"
	"time"

	"github.com/marcopolo/simnet"

	"grapevine/internal/p2p/link"
)

// dropTail carries packets over links with one drop-tail queue in each direction. Simnet's own links have only FQ-CoDel.
type dropTail struct {
	network *network
	router  simnet.PerfectRouter // delivers at once
	began   time.Time

	mu       sync.Mutex
	up, down []link.Queue // guarded by mu; by peer
}

func newDropTail(n *network) *dropTail {
	return &dropTail{network: n, began: time.Now(), up: make([]link.Queue, n.plan.Peers), down: make([]link.Queue, n.plan.Peers)}
}

// attach connects a new socket. Its outlet delivers the packets that have crossed both links, also after the socket is closed.
func (d *dropTail) attach(s *socket) {
	s.outlet = simnet.NewSimConn(s.addr)
	s.outlet.SetUpPacketReceiver(&d.router)

	s.conn.Store(simnet.NewBlockingSimConn(s.addr))
	d.router.AddNode(s.addr, s.conn.Load())
}

// send carries a packet to a peer's address, unless a queue is full. It keeps the packet.
func (d *dropTail) send(from *socket, packet []byte, to net.Addr) {
	receiver := d.network.ports[d.network.peerAt(to)]
	deliver := func() { _, _ = from.outlet.WriteTo(packet, to) } // an open outlet never fails
	land := func() {
		if took, fits := d.crossDownlink(receiver, len(packet)); fits {
			time.AfterFunc(took, deliver)
		}
	}

	if took, fits := d.crossUplink(from.port, receiver, len(packet)); fits {
		time.AfterFunc(took, land)
	}
}

// crossUplink returns how long a packet takes to reach the receiver's link.
func (d *dropTail) crossUplink(sender, receiver *port, bytes int) (took time.Duration, fits bool) {
	d.mu.Lock()
	defer d.mu.Unlock()

	l, now := sender.currentLink(), time.Since(d.began)
	crossed, fits := d.up[sender.peer].Add(now, bytes, int64(l.Up), l.Queue.D())
	if !fits {
		return 0, false
	}
	return crossed - now + d.network.delay(d.began.Add(crossed), sender.peer, receiver.peer), true
}

// crossDownlink returns how long a packet takes over the receiver's link.
func (d *dropTail) crossDownlink(receiver *port, bytes int) (took time.Duration, fits bool) {
	d.mu.Lock()
	defer d.mu.Unlock()

	l, now := receiver.currentLink(), time.Since(d.began)
	crossed, fits := d.down[receiver.peer].Add(now, bytes, int64(l.Down), l.Queue.D())
	return crossed - now, fits
}
