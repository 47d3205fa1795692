package fresh

import "grapevine/dissemination/message"

// The blocks above the tip take at most roomInBodies times the largest body in memory, and at least minRoom. A complete block takes two to
// five times its body, so that three of the largest blocks usually fit, and a dozen of 1 MiB.
const (
	roomInBodies = 10
	minRoom      = 40 << 20
)

// SetMaxBodyBytes sets the size of the largest body that the network's rules allow.
func (e *Engine) SetMaxBodyBytes(n int) { e.room = max(roomInBodies*n, minRoom) }

// HasRoom reports whether the engine would add a new block. There is always room at the next height. Where blocks need a seal, the driver
// has to choose among the many that can be proposed there: see message.Admission.
func (e *Engine) HasRoom(d *message.Block) bool {
	if d.Height <= e.tip.Height || d.Height > e.tip.Height+Window || !e.orderers.NeedSeal && e.atHeight(d.Height) != nil {
		return false
	}
	return d.Height == e.tip.Height+1 || e.Fits(d)
}

// Fits reports whether the memory for the blocks above the tip suffices for another one.
func (e *Engine) Fits(d *message.Block) bool {
	bytes := e.footprint(d)
	for _, b := range e.above {
		bytes += e.footprint(&b.block)
	}
	return bytes <= e.room
}

// footprint returns the memory that a block can take by its header: the body and the codes. At most Window blocks fit, however small.
func (e *Engine) footprint(d *message.Block) int {
	return max(d.BodyBytes+d.BodyCode.Symbols()*d.BodyCode.Symbol+d.IDListCode.Symbols()*d.IDListCode.Symbol, e.room/Window)
}
