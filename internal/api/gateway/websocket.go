package gateway

import (
	"bufio"
	"bytes"
	"net"
	"net/http"
	"strings"
	"time"

	"golang.org/x/net/websocket"
)

// webSocketPath is where CometBFT has its WebSocket, in place of a method's name.
const webSocketPath = "websocket"

// The limits of the one call that is read from a WebSocket.
const (
	firstCallTimeout = 5 * time.Second
	maxFirstCall     = 4 << 10
)

var errNoWebSocket = methodNotFound.because("WebSockets and subscriptions are unsupported: use an http:// or https:// URL, and poll tx or status")

// needsRefusalInBand reports whether a request opens a WebSocket, and its client reports only the errors of calls. CosmJS
// repeats a failed handshake silently and for ever. CometBFT's Go client does the opposite: it ignores a failed subscription.
func needsRefusalInBand(r *http.Request) bool {
	return strings.EqualFold(r.Header.Get("Upgrade"), "websocket") && !strings.HasPrefix(r.UserAgent(), "Go-http-client/")
}

// refuseInBand accepts a WebSocket, answers its first call with errNoWebSocket, and closes it. After an error it has sent nothing.
func refuseInBand(w http.ResponseWriter, r *http.Request) error {
	conn, buffer, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return err
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(firstCallTimeout))

	// The API has checked the origin already.
	websocket.Server{Handler: refuseFirstCall}.ServeHTTP(hijacked{w, conn, buffer}, r)
	return nil
}

func refuseFirstCall(socket *websocket.Conn) {
	defer socket.Close()
	socket.MaxPayloadBytes = maxFirstCall
	var body []byte
	websocket.Message.Receive(socket, &body) // after an error, the answer has no ID
	calls, _ := parseBody(body)

	var answer bytes.Buffer
	(&writer{w: &answer}).answer(calls[0].id, nil, errNoWebSocket)
	socket.Write(answer.Bytes())
}

// hijacked hands a connection to package websocket, which cannot take it through the API's wrappers.
type hijacked struct {
	http.ResponseWriter
	conn   net.Conn
	buffer *bufio.ReadWriter
}

// Hijack implements http.Hijacker.
func (h hijacked) Hijack() (net.Conn, *bufio.ReadWriter, error) { return h.conn, h.buffer, nil }
