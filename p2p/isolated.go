package p2p

import (
	"errors"
	"fmt"
	"strings"

	"github.com/libp2p/go-libp2p/core/peer"
)

// dialFailure is the result of a dial that has failed.
type dialFailure struct {
	peer peer.ID
	err  error
}

// noteDialFailure keeps a failure for Isolated. That of a bootstrap peer has priority, since the operator has given its address.
func (h *Host) noteDialFailure(p peer.ID, err error) {
	if last := h.table.lastDialFailure.Load(); last == nil || h.addrs.isBootstrap(p) || !h.addrs.isBootstrap(last.peer) {
		h.table.lastDialFailure.Store(&dialFailure{p, err})
	}
}

// Isolated returns an error if this host has no neighbours. It has the reason why the last dial has failed, if one has since the host last
// got a neighbour.
func (h *Host) Isolated() error {
	count := h.table.count()
	switch last := h.table.lastDialFailure.Load(); {
	case count > 0:
		return nil
	case last == nil:
		return errors.New("this peer has no neighbours")
	default:
		return fmt.Errorf("this peer has no neighbours (dialling %s: %.300s)", last.peer, printable(strings.Join(strings.Fields(last.err.Error()), " ")))
	}
}
