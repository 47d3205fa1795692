package outcomes

import (
	"errors"
	"fmt"
	"strings"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/app/certificate"
	"grapevine/internal/app/exchange"
)

// question asks the orderers of some rules for the outcome of a block.
type question struct {
	rules  *chain.Rules
	height uint64
	block  block.ID
}

// answer is an orderer's signed outcome, or the reason why there is none.
type answer struct {
	signedOutcome
	orderer block.PublicKey
	err     error
}

// certified is an outcome with the signatures that it has got.
type certified struct {
	outcome    certificate.Outcome
	signatures certificate.Signatures
}

// tally counts the answers to a question, one for each orderer.
type tally struct {
	question
	answers map[block.PublicKey]answer
}

var (
	errSilent       = errors.New("it has not answered in time")
	errOtherBlock   = errors.New("it signs another block")
	errOtherState   = errors.New("it signs another state hash")
	errOtherResults = errors.New("it signs other results")
)

func (t *tally) add(a answer) {
	state := a.outcome.State
	if a.err == nil && (state.Height != t.height || state.Block != t.block) {
		a.err = errOtherBlock
	}
	t.answers[a.orderer] = a
}

// signersOf returns the signatures of the outcomes that match.
func (t *tally) signersOf(matches func(certificate.Outcome) bool) certificate.Signatures {
	signatures := certificate.Signatures{}
	for orderer, a := range t.answers {
		if a.err == nil && matches(a.outcome) {
			signatures[orderer] = a.signature
		}
	}
	return signatures
}

// leading returns the outcome with the most signatures, and whether they are a quorum.
func (t *tally) leading() (best certified, hasQuorum bool) {
	for _, orderer := range t.rules.Orderers {
		a, hasAnswered := t.answers[orderer]
		_, isCounted := best.signatures[orderer]
		if !hasAnswered || a.err != nil || isCounted {
			continue
		}
		if signatures := t.signersOf(a.outcome.Equal); len(signatures) > len(best.signatures) {
			best = certified{a.outcome, signatures}
		}
	}
	return best, len(best.signatures) >= t.rules.Threshold
}

// confirms reports whether a quorum has a replica's outcome. A diverged orderer signs nothing, but it counts if others join it.
func (t *tally) confirms(own *stored, self block.PublicKey) bool {
	others := t.signersOf(own.matches)
	delete(others, self)

	needed := t.rules.Threshold
	if t.rules.IsOrderer(self) {
		needed--
	}
	return len(others) >= max(needed, 1)
}

// shortfall explains a complete tally without a quorum.
func (t *tally) shortfall() *NoQuorumError {
	best, _ := t.leading()
	e := &NoQuorumError{Height: t.height, signed: len(best.signatures), quorum: t.rules.Threshold}
	for _, orderer := range t.rules.Orderers {
		switch a := t.answers[orderer]; {
		case a.err != nil:
			e.missing = append(e.missing, missing{orderer, a.err})
		case !a.outcome.State.Equal(best.outcome.State):
			e.missing = append(e.missing, missing{orderer, errOtherState})
		case !a.outcome.Equal(best.outcome):
			e.missing = append(e.missing, missing{orderer, errOtherResults})
		}
	}
	return e
}

// NoQuorumError means that too few orderers have signed the same outcome of a block.
type NoQuorumError struct {
	Height         uint64
	signed, quorum int
	missing        []missing
}

// missing is an orderer that has not signed the leading outcome.
type missing struct {
	orderer block.PublicKey
	why     error
}

func (e *NoQuorumError) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "block %d cannot be certified: its outcome has %d of %d required signatures", e.Height, e.signed, e.quorum)
	for _, m := range e.missing {
		reason := m.why.Error()
		if errors.Is(m.why, exchange.NotHeld) {
			reason = "it has pruned the block's results, or started from a later state"
		}
		fmt.Fprintf(&b, "; orderer %s: %s", genesis.PeerID(m.orderer), reason)
	}
	return b.String()
}

// IsTemporary reports whether the orderers that are unreachable or behind could complete a quorum.
func (e *NoQuorumError) IsTemporary() bool {
	possible := e.signed
	for _, m := range e.missing {
		if !isLasting(m.why) {
			possible++
		}
	}
	return possible >= e.quorum
}

// isLasting reports whether an orderer would fail for the same reason if it were asked again.
func isLasting(why error) bool {
	for _, lasting := range []error{
		errOtherBlock, errOtherState, errOtherResults, exchange.ErrOldPeer, exchange.NotHeld, exchange.NoApplication, exchange.Diverged,
	} {
		if errors.Is(why, lasting) {
			return true
		}
	}
	return false
}
