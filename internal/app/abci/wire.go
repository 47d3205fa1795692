package abci

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"

	"grapevine/app"
)

const (
	// maxFrame is the size limit of a message, the same as CometBFT's.
	maxFrame = math.MaxInt32
	// maxMessage is how many bytes of a message are kept in memory. A larger one loses its events while it is read.
	maxMessage = 100 << 20
)

// errTooLarge is matched if a well-formed message exceeds a limit.
var errTooLarge = errors.New("the message is too large")

// ParseAddress splits tcp://HOST:PORT or unix://PATH into the arguments of net.Dial.
func ParseAddress(address string) (network, addr string, err error) {
	network, addr, _ = strings.Cut(address, "://")
	_, port, err := net.SplitHostPort(addr)
	if err == nil && network == "tcp" {
		_, err = net.LookupPort(network, port)
	}
	if network == "tcp" && err == nil && port != "" || network == "unix" && addr != "" {
		return network, addr, nil
	}
	return "", "", errors.New("want tcp://HOST:PORT or unix://PATH, with a port up to 65535")
}

// appendFrame appends a Request or Response, with its length. Its one field has the body.
func appendFrame(to []byte, kind protowire.Number, body message) []byte {
	to = protowire.AppendVarint(to, uint64(fieldSize(kind, body)))
	return appendField(to, kind, body)
}

// readFrame reads a Request or Response, and returns its one field.
func readFrame(r *bufio.Reader) (kind protowire.Number, body message, err error) {
	return readFrameInto(r, nil)
}

// readFrameInto is like readFrame, but uses a buffer's memory if the frame fits.
func readFrameInto(r *bufio.Reader, buffer []byte) (kind protowire.Number, body message, err error) {
	size, err := binary.ReadUvarint(r)
	if err != nil {
		return 0, nil, err
	}

	var frame message
	switch {
	case size > maxFrame:
		err = fmt.Errorf("a message of %d bytes: want at most %d", size, maxFrame)
	case size > maxMessage:
		a := abridger{r: r, room: maxMessage, stored: app.MaxBlockResults}
		frame, err = a.read(int(size), abridgedResponse)
	case size <= uint64(cap(buffer)):
		frame = buffer[:size]
		_, err = io.ReadFull(r, frame)
	default:
		frame, err = readBytes(r, int(size))
	}
	if err != nil {
		return 0, nil, err
	}

	for len(frame) > 0 && err == nil { // of several fields the last one counts, as in any oneof
		kind, body, frame, err = cutField(frame)
	}
	return kind, body, err
}

// readBytes allocates as the bytes arrive, so a false size costs little.
func readBytes(r io.Reader, size int) (b []byte, err error) {
	for have := 0; have < size && err == nil; have = len(b) {
		more := min(size-have, max(3*have, 1<<20))
		b = slices.Grow(b, more)[:have+more]
		_, err = io.ReadFull(r, b[have:])
	}
	return b, err
}
