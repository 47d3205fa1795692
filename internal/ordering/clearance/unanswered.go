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
	// CanRetire is set if only the file of the stored neighbours makes the orderer wait for the missing peers.
	CanRetire bool

	canRecover bool
}

func (u Unanswered) Error() string {
	text := u.Reason
	if u.CanRetire {
		text += "; if they will never run again, retire them: stop this peer, and delete their lines from the file neighbours in its home"
	}
	if u.canRecover {
		text += "; if they are permanently lost, stop this orderer, and replace it with peer chain recover"
	}
	if u.Height == 0 { // the network is being set up, or the orderer knows nothing of its chain
		return text
	}
	return fmt.Sprintf("%s; the last resort forks the chain if any peer has blocks above height %d: "+
		"if you know that no such blocks exist, add --alone for one start", text, u.Height)
}

// AfterRestore returns an Unanswered with the remedies of a restored orderer, and other errors unchanged. Such an orderer cannot retire
// a peer, which may hold its last block. If the network has administrators, they can recover the chain.
func AfterRestore(err error, hasAdministrators bool) error {
	u, ok := errors.AsType[Unanswered](err)
	if !ok {
		return err
	}
	u.CanRetire = false
	u.canRecover = hasAdministrators
	return u
}
