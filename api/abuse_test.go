package api

import (
	"bytes"
	"encoding/binary"
	"io"
	"net/http"
	"runtime"
	"sync"
	"testing"
	"time"

	"grapevine/api/apipb"
	"grapevine/api/apipb/apipbconnect"
)

// A client sends requests for arrivals that track millions of empty transaction IDs.
func TestLongListInARequestForArrivalsTakesBoundedMemory(t *testing.T) {
	w := newWorld(t, func(c *Config) { c.Public = true })
	field := byte((&apipb.WatchArrivalsRequest{}).ProtoReflect().Descriptor().Fields().ByName("txs").Number())
	list := bytes.Repeat([]byte{field<<3 | 2, 0}, (maxRequestBytes-5)/2)
	body := append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(list))), list...)
	var before, now runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	const requests = 8 // the share of one address
	var clients sync.WaitGroup
	for range requests {
		clients.Go(func() {
			res, err := w.client.Post(w.url(apipbconnect.NodeWatchArrivalsProcedure), "application/connect+proto", bytes.NewReader(body))
			if err == nil {
				io.Copy(io.Discard, res.Body)
				res.Body.Close()
			}
		})
	}
	done := make(chan struct{})
	go func() { clients.Wait(); close(done) }()
	peak := uint64(0)
	for running := true; running; {
		select {
		case <-done:
			running = false
		case <-time.After(10 * time.Millisecond):
		}
		runtime.ReadMemStats(&now)
		peak = max(peak, now.HeapAlloc)
	}
	if peak > before.HeapAlloc+2*maxRequestMemory {
		t.Errorf("%d requests of %d MB: the heap grew by %d MB, and %d MB were allocated; the limit for all requests is %d MB",
			requests, len(body)>>20, (peak-before.HeapAlloc)>>20, (now.TotalAlloc-before.TotalAlloc)>>20, maxRequestMemory>>20)
	}
}

// The hidden frames of another site are refused. Its link to the web page works.
func TestFramesOfOtherSitesAreRefused(t *testing.T) {
	w := newWorld(t, nil)
	for _, path := range []string{"/", "/debug/pprof/trace?seconds=0.01", "/v1/blocks?from=1&txs=full&raw=true", "/v1/arrivals"} {
		r := w.request(http.MethodGet, path, "")
		r.Header.Set("Sec-Fetch-Site", "cross-site")
		r.Header.Set("Sec-Fetch-Mode", "navigate")
		r.Header.Set("Sec-Fetch-Dest", "iframe")
		res, err := w.client.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		res.Body.Close()
		if res.StatusCode != http.StatusForbidden {
			t.Errorf("%s: status %d", path, res.StatusCode)
		}
		r.Header.Set("Sec-Fetch-Dest", "document")
		if status, _ := w.do(r); (status == http.StatusOK) != (path == "/") {
			t.Errorf("a link to %s: status %d", path, status)
		}
	}
}
