package main

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"io"
	"regexp"
	"slices"
	"time"

	"grapevine/api/apipb"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/proof"
)

// resultProofStart matches the beginning of a result proof, as a file or as the API's answer.
var resultProofStart = regexp.MustCompile(`-----BEGIN GRAPEVINE RESULT PROOF-----|(?i)"result_?proof"\s*:`)

func (v *proofVerifier) verifyResult(text []byte) (*resultProofReport, error) {
	p, err := proof.ParseResultText(text)
	if err != nil {
		return nil, err
	}
	if err := v.checkNetwork(p.Header.Genesis); err != nil {
		return nil, err
	}
	if err := p.Verify(chain.AtGenesis(v.genesis)); err != nil {
		return nil, err
	}
	return newResultProofReport(p, v.genesis.ChainID), v.checkRules(p.Rules())
}

// resultProofReport is the output for a verified result proof. Tx and Result are nil if it covers only the state.
type resultProofReport struct {
	File      string        `json:"file,omitempty"` // with peer tx prove
	ChainID   string        `json:"chain_id"`
	GenesisID string        `json:"genesis_id"`
	Tx        *provenTx     `json:"tx,omitempty"`
	Result    *provenResult `json:"result,omitempty"`
	Height    uint64        `json:"height"`
	BlockID   string        `json:"block_id"`
	Time      string        `json:"time"`
	AppHash   string        `json:"app_hash"`
	Digest    string        `json:"digest"` // of the outcome
	Rules     uint32        `json:"rules"`  // of the signers
	Signers   []string      `json:"signers"`
	Unchecked []string      `json:"unchecked"`
}

type provenResult struct {
	Code uint32 `json:"code"`
	Data []byte `json:"data"`
}

func newResultProofReport(p *proof.Result, chainID string) *resultProofReport {
	h := &p.Header
	r := &resultProofReport{
		ChainID:   chainID,
		GenesisID: h.Genesis.String(),
		Height:    h.Height,
		BlockID:   h.ID().String(),
		Time:      h.Time().UTC().Format(time.RFC3339Nano),
		AppHash:   hex.EncodeToString(p.StateHash),
		Digest:    p.Digest().String(),
		Rules:     p.Rules(),
		Unchecked: []string{
			fmt.Sprintf("whether the signers are still the orderers, since former keys can sign a false result. "+
				"Any peer must show this digest at /v1/blocks/%d/certificate, while the orderers have that block", h.Height),
			uncheckedTime,
		},
	}

	for key := range p.Signatures {
		r.Signers = append(r.Signers, genesis.PeerID(key))
	}
	slices.Sort(r.Signers)

	if p.Tx != nil {
		r.Tx = new(newProvenTx(p.Tx))
		r.Result = &provenResult{p.Code, p.Data}
	}
	return r
}

func (r *resultProofReport) table(w io.Writer) {
	if r.Tx != nil {
		data := "none, or more than the limit"
		if len(r.Result.Data) > 0 {
			data = contentText(&apipb.Tx{Payload: r.Result.Data})
		}
		r.Tx.table(w)
		fmt.Fprintf(w, "code\t%d\ndata\t%s\n", r.Result.Code, data)
	}

	fmt.Fprintf(w, "block\t%d, %s\ntime\t%s\n", r.Height, r.BlockID, r.Time)
	fmt.Fprintf(w, "state hash\t%s\ndigest\t%s\n", cmp.Or(r.AppHash, "none"), r.Digest)
	fmt.Fprintf(w, "network\t%s, with genesis %s\n", r.ChainID, r.GenesisID)

	signers := "the orderer"
	if len(r.Signers) > 1 {
		signers = fmt.Sprintf("%d orderers", len(r.Signers))
	}
	fmt.Fprintf(w, "signed by\t%s of the rules with number %d\nverdict\tthe proof is valid\n", signers, r.Rules)
	printUnchecked(w, r.Unchecked)
}
