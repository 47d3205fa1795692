package emulation

import (
	"errors"
	"net"
	"os"
	"sync"
	"time"
)

// maxDatagram is more than a packet of QUIC with its header.
const maxDatagram = 2048

// socket drives a shaper with a UDP socket. It must not offer the other methods of net.UDPConn, by which quic-go would bypass it.
type socket struct {
	conn *net.UDPConn

	reading  sync.Mutex
	datagram [maxDatagram]byte // guarded by reading

	mu       sync.Mutex
	shaper   *shaper   // guarded by mu
	deadline time.Time // guarded by mu; the caller's deadline for reads
}

func (s *socket) setTable(t *Table) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.shaper.setTable(t)
}

func (s *socket) counts() Counts {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.shaper.counts
}

// WriteTo implements net.PacketConn. As on a real network, the sender does not learn that a packet was dropped.
func (s *socket) WriteTo(payload []byte, to net.Addr) (int, error) {
	udp, ok := to.(*net.UDPAddr)
	if !ok {
		return 0, net.InvalidAddrError(to.String())
	}

	s.mu.Lock() // held during the write, so that datagrams leave in the order of their numbers
	defer s.mu.Unlock()
	if datagram := s.shaper.send(time.Now(), payload, udp.AddrPort()); datagram != nil {
		if _, err := s.conn.WriteToUDP(datagram, udp); err != nil {
			return 0, err
		}
	}
	return len(payload), nil
}

// ReadFrom implements net.PacketConn. It receives datagrams until a packet is due.
func (s *socket) ReadFrom(payload []byte) (int, net.Addr, error) {
	s.reading.Lock()
	defer s.reading.Unlock()

	for {
		p, err := s.takeDue()
		if err != nil {
			return 0, nil, err
		}
		if p != nil {
			return copy(payload, p.payload), net.UDPAddrFromAddrPort(p.from), nil
		}
		if err := s.receive(); err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
			return 0, nil, err
		}
	}
}

// takeDue returns a packet that is due. If there is none, it sets the time at which the next receive ends.
func (s *socket) takeDue() (*packet, error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	now := time.Now()
	if !s.deadline.IsZero() && !now.Before(s.deadline) {
		return nil, os.ErrDeadlineExceeded
	}
	if p := s.shaper.deliver(now); p != nil {
		return p, nil
	}
	return nil, s.setWakeUp()
}

// setWakeUp ends the wait for a datagram when a packet is due, or at the caller's deadline. The caller holds mu.
func (s *socket) setWakeUp() error {
	wakeUp := s.deadline
	if due, ok := s.shaper.nextDue(); ok && (wakeUp.IsZero() || due.Before(wakeUp)) {
		wakeUp = due
	}
	return s.conn.SetReadDeadline(wakeUp)
}

func (s *socket) receive() error {
	n, from, err := s.conn.ReadFromUDPAddrPort(s.datagram[:])
	if err != nil {
		return err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.shaper.receive(time.Now(), s.datagram[:n], from)
	return nil
}

// LocalAddr implements net.PacketConn.
func (s *socket) LocalAddr() net.Addr { return s.conn.LocalAddr() }

// SetDeadline implements net.PacketConn.
func (s *socket) SetDeadline(t time.Time) error {
	return errors.Join(s.SetReadDeadline(t), s.SetWriteDeadline(t))
}

// SetReadDeadline implements net.PacketConn.
func (s *socket) SetReadDeadline(t time.Time) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.deadline = t
	return s.setWakeUp()
}

// SetWriteDeadline implements net.PacketConn.
func (s *socket) SetWriteDeadline(t time.Time) error { return s.conn.SetWriteDeadline(t) }
