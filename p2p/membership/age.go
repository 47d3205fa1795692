package membership

import (
	"math"
	"time"
)

// Age is the encoded age of a heartbeat, as estimated by the sender of the message. Ages below 12.8 s are encoded in units of
// 0.1 s. Greater ages are encoded in units of 2 s, up to about four and a half minutes. In large networks heartbeats are rare,
// and so become older.
type Age uint8

const (
	fineUnit   = 100 * time.Millisecond
	fineAges   = 128 // number of ages that are encoded in fineUnit
	coarseUnit = 2 * time.Second
)

// ageOf encodes an age.
func ageOf(d time.Duration) Age {
	if d < fineAges*fineUnit-fineUnit/2 {
		return Age(max(0, d.Round(fineUnit)/fineUnit))
	}
	return Age(min(fineAges+(d-fineAges*fineUnit).Round(coarseUnit)/coarseUnit, math.MaxUint8))
}

// duration decodes an age.
func (a Age) duration() time.Duration {
	if a < fineAges {
		return time.Duration(a) * fineUnit
	}
	return fineAges*fineUnit + time.Duration(a-fineAges)*coarseUnit
}
