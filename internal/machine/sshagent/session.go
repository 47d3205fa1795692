package sshagent

import (
	"context"
	"net"
	"time"

	"golang.org/x/crypto/ssh/agent"

	"grapevine/block"
)

// Session signs over one connection to an agent, so that a process still signs when its clients hold all file descriptors. It is not safe
// for concurrent use.
type Session struct {
	Agent Agent

	conn   net.Conn // nil: the next signature connects
	client agent.Agent
}

// Sign returns the verified signature of a message. After a failure, the next call connects again.
func (s *Session) Sign(message []byte) (block.Signature, error) {
	if s.conn == nil {
		conn, err := s.Agent.connect()
		if err != nil {
			return block.Signature{}, err
		}
		s.conn, s.client = conn, agent.NewClient(conn)
	}

	s.Agent.setDeadline(s.conn)
	signature, err := s.Agent.signWith(context.Background(), s.client, message)
	if err != nil {
		s.conn.Close() // a late answer would be taken for that of the next request
		s.conn = nil
		return block.Signature{}, err
	}
	s.conn.SetDeadline(time.Time{})
	return signature, nil
}
