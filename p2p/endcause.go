package p2p

import (
	"errors"
	"os"

	"github.com/quic-go/quic-go"
)

// endText describes for the log why a link has ended. It explains the transport's errors that a restart or an outage causes.
func (l *link) endText() string {
	l.mu.Lock()
	defer l.mu.Unlock()

	_, isReset := errors.AsType[*quic.StatelessResetError](l.cause)
	_, isIdle := errors.AsType[*quic.IdleTimeoutError](l.cause)
	switch {
	case isReset:
		return "the peer has restarted, or has dropped the connection: " + l.cause.Error()
	case isIdle || errors.Is(l.cause, os.ErrDeadlineExceeded):
		return "the peer does not answer: " + l.cause.Error()
	case l.cause != nil:
		return l.cause.Error()
	case l.goodbye != nil && l.goodbye.Text != "":
		return "our decision: " + l.goodbye.Text
	}
	return "our decision"
}
