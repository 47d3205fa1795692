package main

import (
	"encoding/hex"
	"fmt"
	"io"
	"strings"

	"grapevine/genesis"
	"grapevine/ordering"
)

// equivocationResult is the output of peer proof verify for the proof of an equivocation.
type equivocationResult struct {
	ChainID      string             `json:"chain_id"`
	GenesisID    string             `json:"genesis_id"`
	Equivocation provenEquivocation `json:"equivocation"`
	Unchecked    []string           `json:"unchecked"` // what the proof leaves open
}

type provenEquivocation struct {
	Signer string    `json:"signer"` // peer ID
	Height uint64    `json:"height"`
	Round  uint32    `json:"round"`
	Blocks [2]string `json:"blocks"`
}

// equivocationDigits returns the digits of a text that has only hexadecimal digits and white space, as the proof of an equivocation
// does. For other texts it returns "".
func equivocationDigits(text []byte) string {
	digits := strings.Join(strings.Fields(string(text)), "")
	if strings.Trim(digits, "0123456789abcdefABCDEF") != "" {
		return ""
	}
	return digits
}

// verifyEquivocation verifies the proof of an equivocation, in hexadecimal.
func verifyEquivocation(digits string, g *genesis.Genesis) (*equivocationResult, error) {
	raw, err := hex.DecodeString(digits)
	if err != nil {
		return nil, fmt.Errorf("the proof is damaged: get it again: %w", err)
	}
	v, err := ordering.VerifyDoubleVote(g.ID(), raw)
	if err != nil {
		return nil, fmt.Errorf("it proves no equivocation in %s with genesis %s: %w", g.ChainID, g.ID(), err)
	}
	return &equivocationResult{
		ChainID: g.ChainID, GenesisID: g.ID().String(),
		Equivocation: provenEquivocation{genesis.PeerID(v.Orderer), v.Height, v.Round, [2]string{v.Blocks[0].String(), v.Blocks[1].String()}},
		Unchecked: []string{
			"whether the signer was an orderer at this height. Compare it with the orderers in peer chain show",
			"whether it was on purpose. An old copy of a home, or a key that runs twice, can cause it too",
		},
	}, nil
}

func (r *equivocationResult) table(w io.Writer) {
	e := r.Equivocation
	fmt.Fprintf(w, "signer\t%s\nheight\t%d\nround\t%d\nvoted for\t%s\nand for\t%s\n", e.Signer, e.Height, e.Round, e.Blocks[0], e.Blocks[1])
	fmt.Fprintf(w, "network\t%s, with genesis %s\nverdict\tthe proof is valid: the signer has equivocated, by voting for two blocks in one round\n", r.ChainID, r.GenesisID)
	printUnchecked(w, r.Unchecked)
}
