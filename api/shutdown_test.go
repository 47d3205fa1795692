package api

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"grapevine/block"
	"grapevine/mempool"
)

// A client of HTTP/2 that keeps its connection after the server's GOAWAY does not hold up the shutdown.
func TestShutdownClosesIdleConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		memory := NewMemory()
		w := newWorld(t, func(c *Config) { c.Listener = memory })
		conn, err := memory.DialContext(t.Context(), "tcp", "localhost")
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		go io.Copy(io.Discard, conn)
		const prefaceAndSettings = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00"
		if _, err := conn.Write([]byte(prefaceAndSettings)); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		begun := time.Now()
		if w.stop(); time.Since(begun) > 200*time.Millisecond {
			t.Errorf("the shutdown takes %v", time.Since(begun))
		}
	})
}

func TestStoppingNodeIsUnavailable(t *testing.T) {
	w := newWorld(t, func(c *Config) {
		c.Submit = func(context.Context, []*block.Tx) ([]mempool.Verdict, error) { return nil, ErrStopping }
	})
	client := Dial(w.server.Addr())
	defer client.Close()
	if _, err := client.Submit(t.Context(), w.tx("x")); connect.CodeOf(err) != connect.CodeUnavailable {
		t.Errorf("the answer is %v, want the code unavailable", err)
	}
}
