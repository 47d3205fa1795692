package fresh

import (
	"fmt"
	"slices"
)

// Stage is the stage of a block's life cycle at this peer. The table lists the transitions. Any other transition is a
// bug in this package, and panics.
//
//	from                      when                                              to
//	–                         the block is announced                            Gathering
//	–                         this peer has produced the block                  Complete
//	Gathering                 no transaction is missing                         Verifying
//	Gathering, Verifying      a short ID matched another transaction            FetchingIDs
//	Verifying                 a rebuilt coded block does not match the header   Gathering
//	Gathering, FetchingIDs    the full transaction IDs are verified             Gathering
//	Verifying                 the body matches the header                       Complete
//	any of the above          catch-up has added the block to the chain         Complete
//	any of the above          the block is invalid, or the chain has another    Refused
//	Complete                  the chain has accepted the block                  Accepted
//	Complete                  the block is invalid in this chain                Refused
//	Accepted                  the ledger has synced the block to disk           Durable
type Stage uint8

// The stages. A block can be served as a whole in the stages Complete, Accepted and Durable.
const (
	Unknown     Stage = iota
	Gathering         // missing transactions are requested
	FetchingIDs       // the full transaction IDs are requested
	Verifying         // the driver assembles the block and checks its body
	Complete          // the block waits for its parent
	Accepted          // the block is in the chain, and is being written to the ledger
	Durable           // the ledger has stored the block
	Refused           // the block is invalid or replaced, and is forgotten
)

var stageNames = [...]string{"unknown", "gathering", "fetching IDs", "verifying", "complete", "accepted", "durable", "refused"}

func (s Stage) String() string { return stageNames[s] }

// successors lists the stages that may follow each stage.
var successors = [...][]Stage{
	Unknown:     {Gathering, Complete},
	Gathering:   {Gathering, FetchingIDs, Verifying, Complete, Refused},
	FetchingIDs: {Gathering, Complete, Refused},
	Verifying:   {FetchingIDs, Gathering, Complete, Refused},
	Complete:    {Accepted, Refused},
	Accepted:    {Durable},
	Durable:     {},
	Refused:     {},
}

// setStage changes the stage. It panics if the table has no such transition.
func (b *entry) setStage(s Stage) {
	if !slices.Contains(successors[b.stage], s) {
		panic(fmt.Sprintf("fresh: the block at height %d cannot change to %v from %v", b.block.Height, s, b.stage))
	}
	b.stage = s
}

// complete reports whether this peer has the whole block, and has verified it.
func (b *entry) complete() bool { return b.stage >= Complete && b.stage != Refused }
