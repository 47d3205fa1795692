package fresh

import (
	"slices"

	"grapevine/block"
	"grapevine/dissemination/message"
)

// The blocks above the tip take at most roomInBodies times the largest body in memory, and at least minRoom. A complete block takes three to
// six times its body. So with the default limits, these blocks and the next one, which always has room, take less than 64 MiB.
const (
	roomInBodies = 9
	minRoom      = 36 << 20
)

// SetMaxBodyBytes sets the size of the largest body that the network's rules allow.
func (e *Engine) SetMaxBodyBytes(n int) { e.room = max(roomInBodies*n, minRoom) }

// HasRoom reports whether the engine would add a new block. There is always room at the next height. Where blocks need a seal, the driver
// has to choose among the many that can be proposed there: see message.Admission.
func (e *Engine) HasRoom(d *message.Block) bool {
	return e.mayHold(d) && (d.Height == e.tip.Height+1 || e.Fits(d))
}

// mayHold reports whether the engine would add a new block if it had the memory.
func (e *Engine) mayHold(d *message.Block) bool {
	_, isTaken := slices.BinarySearchFunc(e.above, d.Height, byHeight)
	return d.Height > e.tip.Height && d.Height <= e.tip.Height+Window && (e.orderers.NeedSeal || !isTaken)
}

// lastWanted returns the greatest height that is worth a pull.
func (p *puller) lastWanted() uint64 {
	if p.isFull {
		return p.tip.Height + 1
	}
	return p.tip.Height + Window
}

// Fits reports whether the memory for the blocks above the tip suffices for another one.
func (e *Engine) Fits(d *message.Block) bool {
	bytes := e.footprint(d)
	for _, b := range e.above {
		bytes += e.footprint(&b.block)
	}
	return bytes <= e.room
}

// footprint returns the memory that a block can take by its header: the body, the codes, and the decoded transactions, whose fields take
// twice their encoding. At most Window blocks fit, however small.
func (e *Engine) footprint(d *message.Block) int {
	codes := d.BodyCode.Symbols()*d.BodyCode.Symbol + d.IDListCode.Symbols()*d.IDListCode.Symbol
	return max(d.BodyBytes+codes+2*block.TxOverhead*d.Txs, e.room/Window)
}
