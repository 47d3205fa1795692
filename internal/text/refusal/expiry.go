package refusal

// SafeExpiry returns the expiry height for a transaction that is signed at a height, in a network with the given maximum lifetime. It leaves
// a margin of a tenth, since a peer that is a little behind would refuse the full lifetime as too long. The margin has at most 2,000
// blocks: a restarted peer reads as many, before its filter in memory can rule out an earlier copy of the transaction.
func SafeExpiry(height, lifetime uint64) uint64 { return height + lifetime - min(lifetime/10, 2000) }
