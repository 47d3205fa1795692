package exchange

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/internal/test/testkit"
)

func TestWorkerRestsAsLongAsItWorks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := NewWorker()
		begun := time.Now()
		var requests sync.WaitGroup
		for range 1000 {
			requests.Go(func() {
				end := testkit.Must(w.Begin(t.Context()))
				time.Sleep(time.Millisecond)
				end()
			})
		}
		requests.Wait()

		if took := time.Since(begun); took != 2*time.Second-minRest {
			t.Errorf("a second of work takes %v", took)
		}
	})
}
