package refusal

import "fmt"

// OtherChain is in every refusal of a cursor from another network or branch. Clients in all languages look for it.
const OtherChain = "has another chain"

// BeyondTip returns the warning for a stream's cursor that follows a block above the tip, or else "". It is no
// refusal, since the node may merely be behind.
func BeyondTip(height uint64, index uint32, tip uint64) string {
	isBeyond := height > tip+1 || height > tip && index > 0
	if !isBeyond {
		return ""
	}
	return fmt.Sprintf("the cursor is at block %d, but the chain ends at %d: the stream skips everything below the cursor. "+
		"Is the peer behind, or is the cursor from another chain?", height, tip)
}
