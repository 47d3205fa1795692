package apicall

import (
	"context"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"grapevine/internal/client/apiconn"
)

// The system accepts connections for a suspended process.
func TestCallGivesUpOnASilentAddress(t *testing.T) {
	for _, addr := range []string{"http://localhost", "https://localhost"} {
		synctest.Test(t, func(t *testing.T) {
			conn, err := apiconn.New(addr, apiconn.Config{CloseSilent: true, Dial: func(context.Context, string, string) (net.Conn, error) {
				near, far := net.Pipe()
				go io.Copy(io.Discard, far)
				return near, nil
			}})
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			start := time.Now()
			_, err = New(conn).Status(t.Context())
			if connect.CodeOf(err) != connect.CodeUnavailable || !strings.Contains(err.Error(), "no peer answers at "+addr+" in time") || time.Since(start) > 15*time.Second {
				t.Errorf("%s: got %v after %v", addr, err, time.Since(start))
			}
		})
	}
}
