package p2p

import (
	"time"

	"golang.org/x/time/rate"
)

// newBucket returns a token bucket that holds initial tokens now, and fills up to burst.
func newBucket(now time.Time, perSecond rate.Limit, initial, burst int) *rate.Limiter {
	bucket := rate.NewLimiter(perSecond, burst)
	bucket.ReserveN(now, burst-initial) // a new Limiter is full
	return bucket
}
