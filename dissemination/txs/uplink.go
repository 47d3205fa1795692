package txs

import "time"

// Uplink decides which batches a peer sends to every neighbour directly instead of by GossipSub, in networks whose
// members are nearly all neighbours. A batch sent directly arrives once and over one hop, while GossipSub delivers
// two or three copies over several hops. But all direct copies use the uplink of one peer, and that peer may have
// accepted most of the transactions. So the bytes that a peer may send directly depend on the bytes that it receives
// from others. Uplink is a token bucket, and sans-IO.
//
// Deprecated: peers no longer use it. They send through relays what they cannot afford to send directly.
type Uplink struct {
	credit   float64   // bytes
	earnedAt time.Time // time up to which uplinkRate has been credited
}

const (
	// uplinkRate is the rate, in bytes a second, at which a peer always earns credit: 4 Mbit/s (a guess, a twelfth of
	// a link of 50 Mbit/s).
	uplinkRate = 512 << 10
	// uplinkShare is how many bytes of credit a peer earns for each byte received (a guess). A share of 1 is almost
	// enough if all peers accept equally many transactions.
	uplinkShare = 2
	// uplinkBurst is the maximum credit: a sixth of what a link of 50 Mbit/s carries in a second (a guess).
	uplinkBurst = 1 << 20
)

// Received earns credit for a batch of other peers' transactions, which arrived directly or by GossipSub.
func (u *Uplink) Received(bytes int) { u.earn(uplinkShare * float64(bytes)) }

// Allow reports whether a batch may be sent directly, and if so deducts its bytes from the credit. Bytes is the size
// of all copies together.
func (u *Uplink) Allow(now time.Time, bytes int) bool {
	u.earn(uplinkRate * now.Sub(u.earnedAt).Seconds()) // the first call earns the maximum
	u.earnedAt = now
	if float64(bytes) > u.credit {
		return false
	}
	u.credit -= float64(bytes)
	return true
}

// earn adds credit up to the maximum.
func (u *Uplink) earn(bytes float64) { u.credit = min(u.credit+bytes, uplinkBurst) }
