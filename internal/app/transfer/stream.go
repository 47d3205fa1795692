package transfer

import "io"

// ChunkSize is where a stream is cut. It is part of the format, since all replicas must arrive at one manifest.
const ChunkSize = 4 << 20

// Cut passes what write writes to emit, in chunks of ChunkSize and a shorter last one. No chunk is empty, and each is valid only during
// its call. An error of emit is returned even if write ignores it.
func Cut(write func(io.Writer) error, emit func(chunk []byte) error) error {
	c := &cutter{emit: emit}
	if err := write(c); err != nil && c.err == nil {
		return err
	}

	if len(c.chunk) > 0 {
		c.flush()
	}
	return c.err
}

type cutter struct {
	emit  func([]byte) error
	chunk []byte
	err   error
}

func (c *cutter) Write(data []byte) (written int, _ error) {
	for written < len(data) && c.err == nil {
		size := min(len(data)-written, ChunkSize-len(c.chunk))
		c.chunk = append(c.chunk, data[written:written+size]...)
		written += size
		if len(c.chunk) == ChunkSize {
			c.flush()
		}
	}
	return written, c.err
}

func (c *cutter) flush() {
	c.err = c.emit(c.chunk)
	c.chunk = c.chunk[:0]
}

// Join passes a number of chunks to read as one stream. An error of chunks is returned even if read ignores it.
func Join(count int, chunks Chunks, read func(io.Reader) error) error {
	j := &joiner{count: count, chunks: chunks}
	err := read(j)
	if j.err != nil {
		return j.err
	}
	return err
}

type joiner struct {
	chunks      Chunks
	next, count int
	rest        []byte
	err         error
}

func (j *joiner) Read(into []byte) (int, error) {
	for len(j.rest) == 0 && j.err == nil {
		if j.next == j.count {
			return 0, io.EOF
		}
		j.rest, j.err = j.chunks(j.next)
		j.next++
	}
	if j.err != nil {
		return 0, j.err
	}

	size := copy(into, j.rest)
	j.rest = j.rest[size:]
	return size, nil
}
