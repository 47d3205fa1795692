package apicall

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"

	"connectrpc.com/connect"
)

// Explain adds the node's address to an error, and if possible a remedy.
func (n *Node) Explain(err error) error {
	var netErr *net.OpError
	isNetErr := errors.As(err, &netErr)
	switch timeout, _ := errors.AsType[net.Error](err); {
	case errors.Is(err, context.Canceled):
	case isNetErr && (netErr.Op == "proxyconnect" || netErr.Op == "socks connect"):
		return fmt.Errorf("the proxy of HTTPS_PROXY gives no connection to %s: correct the variable, or add the host to NO_PROXY: %w", n.Conn.Addr, err)
	case isNetErr && netErr.Timeout(), timeout != nil && timeout.Timeout() && connect.CodeOf(err) != connect.CodeDeadlineExceeded: // not the caller's deadline
		return connect.NewError(connect.CodeUnavailable, fmt.Errorf("no peer answers at %s in time: is it running, and do firewalls let the connection pass? %w", n.Conn.Addr, err))
	case isNetErr && netErr.Op == "dial":
		return fmt.Errorf("no peer answers at %s: is it running? peer start, or --api ADDR, or --peer I for one of a testnet: %w", n.Conn.Addr, err)
	}
	if errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF) || isNetErr {
		return connect.NewError(connect.CodeUnavailable, fmt.Errorf("the peer at %s has closed the connection: is it running, also behind a tunnel or proxy? %w", n.Conn.Addr, err))
	}
	if e, ok := errors.AsType[*connect.Error](err); ok && connect.IsWireError(err) && e.Code() == connect.CodeUnimplemented {
		if path, isUnknownMethod := strings.CutPrefix(e.Message(), "no method "); isUnknownMethod {
			path, _, _ = strings.Cut(path, ":")
			return connect.NewError(e.Code(), fmt.Errorf("the software of the node at %s is older than this program, and lacks the method %s: upgrade the node, or ask another one", n.Conn.Addr, path))
		}
	}
	if !connect.IsWireError(err) { // the answer does not come from a node, but maybe from a proxy
		for status, advice := range proxyErrors {
			if strings.Contains(err.Error(), status) {
				return fmt.Errorf("node at %s: %w: %s", n.Conn.Addr, err, advice)
			}
		}
	}
	return fmt.Errorf("node at %s: %w", n.Conn.Addr, err)
}

// proxyErrors has remedies for errors of proxies, by HTTP status.
var proxyErrors = map[string]string{
	"404 Not Found":                "give the address of a node's API, with the path under which a proxy has it",
	"405 Method Not Allowed":       "give the address of a node's API, with the path under which a proxy has it",
	"413 Request Entity Too Large": "a proxy refuses requests of this size (nginx: client_max_body_size)",
	"502 Bad Gateway":              "a proxy does not reach the node behind it: is the node running?",
	"503 Service Unavailable":      "a proxy has no node that is ready",
	"504 Gateway Time":             "the node did not answer within the time-out of a proxy (nginx: proxy_read_timeout)",
}
