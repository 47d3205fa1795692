package clearance

import (
	"errors"
	"fmt"
)

// Unanswered is the reason why an orderer waits for peers or blocks that may never come. Its text lists the remedies, the
// safest one first.
type Unanswered struct {
	Reason string // ends with what helps if the peers still exist
	Height uint64 // of the orderer's chain

	canRecover bool
}

func (u Unanswered) Error() string {
	text := u.Reason
	if u.canRecover {
		text += "; if they are permanently lost, stop this orderer, and replace it with peer chain recover"
	}
	if u.Height == 0 { // the network is being set up, or the orderer knows nothing of its chain
		return text
	}
	return fmt.Sprintf("%s; the last resort forks the chain if any peer has blocks above height %d: "+
		"if you know that no such blocks exist, add --alone for one start", text, u.Height)
}

// AdviseRecovery adds a recovery to the remedies of an Unanswered, for a restored orderer whose network has
// administrators. It returns other errors unchanged.
func AdviseRecovery(err error) error {
	u, ok := errors.AsType[Unanswered](err)
	if !ok {
		return err
	}
	u.canRecover = true
	return u
}
