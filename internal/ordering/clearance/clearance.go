package clearance

// Protocol is the way in which the rules have blocks ordered.
type Protocol uint8

// The protocols.
const (
	Solo Protocol = iota
	BFT
	Raft
)

// Facts are what a process knows. Its record is the lock of a single orderer, or the log of one of several.
type Facts struct {
	Protocol    Protocol
	HasRecord   bool   // the home has a record with which the protocol can continue
	IsAhead     bool   // it has another one, with votes above the chain
	DeclaredNew bool   // the operator has declared that the key has signed nothing, which holds only until the first block
	Height      uint64 // of the ledger
	HasWitness  bool   // see package witness
	HadNoTurn   bool   // the chain shows that the key could not sign in the current set before this process began
	CaughtUp    bool   // enough peers have reported their heights: see ordering.StartupQuorum
	Reset       bool   // the operator vouches that no other node has the key, and that the peers have all that it has signed
}

// Home is what a home shows about the signatures of earlier processes.
type Home uint8

// The classes of homes.
const (
	Lost   Home = iota // they are unknown
	New                // there are none in the current set
	Intact             // the record has them
)

// Classify returns the class of a home.
func Classify(f Facts) Home {
	if f.HasRecord {
		return Intact
	}
	if f.IsAhead { // its votes above the chain refute any claim that the key is new
		return Lost
	}

	beginsChain := f.DeclaredNew && f.Height == 0
	hasNeverVoted := f.HasWitness && f.Protocol == BFT
	if beginsChain || f.HadNoTurn || hasNeverVoted {
		return New
	}
	return Lost
}

// Action is what an orderer does.
type Action uint8

// The actions.
const (
	Refuse       Action = iota // sign nothing
	Wait                       // decide again after catching up
	Continue                   // sign as the record permits
	Begin                      // sign with an empty record
	Forget                     // the same, although the key may have signed
	SubmitMarker               // vote above the block that includes a marker
	Renew                      // take part after a renewal
)

var actions = map[Home]map[Protocol]Action{
	Intact: {Solo: Continue, BFT: Continue, Raft: Continue},
	New:    {Solo: Begin, BFT: Begin, Raft: Begin},
	Lost:   {Solo: Refuse, BFT: SubmitMarker, Raft: Renew},
}

// Decide returns whether the orderer may sign, or what it has to do first.
func Decide(f Facts) Action {
	home := Classify(f)
	switch {
	case home != Intact && !f.CaughtUp:
		return Wait
	case home == Lost && f.Reset:
		return Forget
	}
	return actions[home][f.Protocol]
}
