package submit

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"grapevine/block"
	"grapevine/internal/text/textfile"
	"grapevine/testnet/traffic"
)

const (
	// chunkSize is the capacity of a pipe on Linux.
	chunkSize = 64 << 10
	// usualPending is a pipe's maxPending if there is enough memory.
	usualPending = 64 << 20
	// leastPending is more than the longest line, which a batch must hold.
	leastPending = 2 * textfile.MaxSmall
	// maxRest bounds the bytes that Rest keeps of an input that may never end.
	maxRest = 1 << 30
)

// Pipe reads payloads from an input that may stay open.
type Pipe struct {
	name     string
	format   Format
	maxBytes int

	// maxPending bounds the bytes of one batch. An input up to this size can be checked whole before it is submitted.
	// As much is read ahead while a batch is submitted. Beyond that, the writer blocks.
	maxPending int

	chunks  <-chan []byte // closed at the end of the input
	readErr error         // valid once chunks is closed
	ended   bool
	pending []byte // received, and not yet returned
	taken   int    // the number of lines before pending
}

// IsPipe reports whether a path, or stdin for the path "-", is an input whose end may be far away.
func IsPipe(path string, stdin io.Reader) bool {
	info, err := os.Stat(path)
	if f, isFile := stdin.(*os.File); path == "-" && isFile {
		info, err = f.Stat()
	}
	return err == nil && !info.Mode().IsRegular() && !info.IsDir()
}

// OpenPipe begins to read what ReadPayloads would, until the input or ctx ends. The format must not be Whole. The pipe's buffers
// shrink with the memory that the process may use.
func OpenPipe(ctx context.Context, path string, stdin io.Reader, format Format, maxBytes, memory int) *Pipe {
	const copies = 4 // read ahead, pending, returned and signed
	maxPending := max(leastPending, min(usualPending, memory/copies))
	chunks := make(chan []byte, maxPending/chunkSize)
	p := &Pipe{name: InputName(path), format: format, maxBytes: maxBytes, maxPending: maxPending, chunks: chunks}
	go func() {
		defer close(chunks)
		p.readErr = readChunks(ctx, path, stdin, chunks)
	}()
	return p
}

func readChunks(ctx context.Context, path string, in io.Reader, chunks chan<- []byte) error {
	if path != "-" {
		f, err := os.Open(path) // waits for a writer
		if err != nil {
			return err
		}
		defer f.Close()
		in = f
	}

	buffer := make([]byte, chunkSize)
	for {
		n, err := in.Read(buffer)
		select {
		case chunks <- bytes.Clone(buffer[:n]):
		case <-ctx.Done():
			return errInterrupted
		}
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

var errInterrupted = errors.New("interrupted")

// receive waits for more bytes or for the end of the input, unless ctx ends first.
func (p *Pipe) receive(ctx context.Context) {
	select {
	case chunk, ok := <-p.chunks:
		p.pending = append(p.pending, chunk...)
		p.ended = !ok
	case <-ctx.Done():
	}
}

// fill receives until the input or ctx ends, or so many bytes are pending.
func (p *Pipe) fill(ctx context.Context, limit int) {
	for !p.ended && ctx.Err() == nil && len(p.pending) < limit {
		p.receive(ctx)
	}
}

// EndsWithin reports whether the input ends soon. The first call of Next then returns all of it.
func (p *Pipe) EndsWithin(ctx context.Context, patience time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	p.fill(ctx, p.maxPending)
	return p.ended
}

// Done reports whether the whole input has been returned.
func (p *Pipe) Done() bool { return p.ended && p.readErr == nil && len(p.pending) == 0 }

// Used returns an error that names the lines that Next has returned. The verb says what became of them, such as "sent".
func (p *Pipe) Used(verb string) error {
	switch p.taken {
	case 0:
		return fmt.Errorf("no line of %s was %s", p.name, verb)
	case 1:
		return fmt.Errorf("only line 1 of %s was %s: leave it out if you repeat the command", p.name, verb)
	}
	return fmt.Errorf("only lines 1 to %d of %s were %s: leave them out if you repeat the command", p.taken, p.name, verb)
}

// Unread returns an error that says where the input was left, or nil if the pipe is done.
func (p *Pipe) Unread() error {
	if p.Done() {
		return nil
	}
	return fmt.Errorf("%s was not used from line %d on", p.name, p.taken+1)
}

// Next waits for a complete line, and returns the payloads of all lines that have arrived, which may be none. After an
// error, none of these lines counts as read.
func (p *Pipe) Next(ctx context.Context) ([]traffic.Line, error) {
	for !p.ended && ctx.Err() == nil && p.format.complete(p.pending) == 0 {
		if len(p.pending) > textfile.MaxSmall {
			return nil, fmt.Errorf("%s: line %d has no end within %d bytes: want lines", p.name, p.taken+1, textfile.MaxSmall)
		}
		p.receive(ctx)
	}
	for len(p.chunks) > 0 && len(p.pending) < p.maxPending {
		p.pending = append(p.pending, <-p.chunks...)
	}

	if ctx.Err() != nil {
		return nil, errInterrupted
	}
	if p.ended && p.readErr != nil {
		return nil, fmt.Errorf("%s: %w", p.name, p.readErr)
	}
	return p.take(p.format, p.maxBytes)
}

// Rest waits until the input or ctx ends, and returns the remaining lines, including invalid ones.
func (p *Pipe) Rest(ctx context.Context) []traffic.Line {
	p.fill(ctx, maxRest)
	for range len(p.chunks) {
		p.pending = append(p.pending, <-p.chunks...)
	}

	lines, err := p.take(p.format, p.maxBytes)
	if err != nil {
		lines, _ = p.take(RawLines, len(p.pending)) // Unread reports what remains
	}
	return lines
}

// take removes the complete lines from the pending bytes, and returns their payloads.
func (p *Pipe) take(format Format, maxBytes int) ([]traffic.Line, error) {
	data := p.pending
	if !p.ended || p.readErr != nil {
		data = data[:format.complete(data)]
	}

	lines, err := format.read(bytes.NewReader(data), maxBytes)
	if err != nil && !format.isRawSigned(data) {
		// Empty lines in place of the earlier ones give the error the right line number.
		earlier := strings.NewReader(strings.Repeat("\n", p.taken))
		_, numbered := format.read(io.MultiReader(earlier, bytes.NewReader(data)), maxBytes)
		err = cmp.Or(numbered, err)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", p.name, err)
	}

	for i := range lines {
		lines[i].Number += p.taken
	}
	if format.isRawSigned(data) {
		p.taken += len(lines)
	} else {
		p.taken += bytes.Count(data, []byte("\n"))
	}
	p.pending = bytes.Clone(p.pending[len(data):])
	return lines, nil
}

// complete returns the size of the complete lines, JSON objects or raw transactions at the start of data.
func (f Format) complete(data []byte) int {
	if !f.isRawSigned(data) {
		lines := data[:bytes.LastIndexByte(data, '\n')+1]
		if f == Signed {
			lines = withoutOpenObject(lines)
		}
		return len(lines)
	}
	size := 0
	for {
		tx, _, err := block.DecodeTxPrefix(data[size:])
		if err != nil {
			return size
		}
		size += tx.Size()
	}
}
