package main

import (
	"fmt"
	"io"

	"grapevine/internal/p2p/address"
)

// warnOfConflicts prints the settings about addresses that cannot work. It does not look at this machine, since a home
// may be made for another one.
func (s *settings) warnOfConflicts(w io.Writer, isOrderer bool) {
	addrs := address.Settings{Listen: s.Listen, Advertise: s.Advertise, Bootstrap: s.Bootstrap, IsOrderer: isOrderer}
	for _, conflict := range addrs.Conflicts(nil) {
		fmt.Fprintf(w, "%s: %s\n", conflict.Problem, conflict.Remedy)
	}
}
