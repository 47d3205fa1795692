package main

import (
	"fmt"
	"io"
	"slices"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/cmd/internal/cli"
	"grapevine/internal/admin/change"
	"grapevine/internal/admin/recovery"
)

// recoveryResult is the output of peer chain recover.
type recoveryResult struct {
	ChainID   string       `json:"chain_id"`
	GenesisID string       `json:"genesis_id"`
	Lost      []string     `json:"lost"`      // orderers that do not answer
	Destroyed []string     `json:"destroyed"` // those of them that can never return
	Orderers  []string     `json:"orderers"`  // the next orderers
	Threshold int          `json:"threshold"` // how many of them must sign a block
	BFT       bool         `json:"bft"`       // whether they use BFT
	Steps     []changeStep `json:"steps"`
	Notes     []string     `json:"notes,omitempty"` // who can still read the chain, for people
	Signers   []string     `json:"signers"`         // administrators that have signed the current step
	Required  int          `json:"required"`        // how many administrators must sign
	File      string       `json:"file,omitempty"`
	Height    uint64       `json:"height,omitempty"` // of the last block that the administrators have sealed; 0: not submitted

	run  *recovery.Result
	open []block.PublicKey // administrators that have not signed the current step
}

func newRecoveryResult(run *recovery.Result) *recoveryResult {
	out := &recoveryResult{ChainID: run.Current.ChainID, GenesisID: run.Network.String(), File: run.File, Height: run.Height, run: run}
	rules, c := run.Current.Rules, &run.State.Change
	if rules == nil {
		return out
	}
	signed, open := run.State.Signers(rules)
	out.Signers, out.open, out.Required = change.IDs(signed), open, rules.AdministratorThreshold
	out.Steps, out.Lost, out.Destroyed = changeSteps(c), change.IDs(c.Keys(chain.RemoveOrderer)), change.IDs(run.State.Destroyed)
	if next, err := rules.Preview(&c.Change); err == nil {
		out.Orderers, out.Threshold, out.BFT = change.IDs(next.Orderers), next.Threshold, next.BFT
		out.Notes = c.ReaderNotes(next)
	}
	return out
}

// table says what the recovery does, and who has to sign it.
func (r *recoveryResult) table(w io.Writer) {
	if r.run.Current.Rules == nil {
		r.committedLine(w)
		return
	}
	fmt.Fprintf(w, "network\t%s, with genesis %s\n", r.ChainID, r.run.Network.Short())
	for _, addr := range r.run.Silent {
		fmt.Fprintf(w, "note\tno node answers at %s\n", addr)
	}
	printKeys(w, "lost", r.Lost)
	for _, note := range r.Notes {
		fmt.Fprintf(w, "note\t%s\n", note)
	}
	printKeys(w, "next orderers", r.Orderers)
	if down := len(r.Orderers) - r.Threshold; len(r.Orderers) > 1 {
		fmt.Fprintf(w, "\t%d of them form a quorum, and %d may be down\n", r.Threshold, down)
	}
	if r.run.State.Change.SwitchesToBFT() {
		fmt.Fprint(w, "\tthey use BFT, and the network cannot return to Raft\n")
	}
	if len(r.Destroyed) > 0 {
		fmt.Fprintf(w, "may be lost\tblocks that only the destroyed orderers have; if these return, the network can split\n")
	}
	stopping := r.stopping()
	if !r.run.State.HasBlocks() {
		orLater := ""
		if len(stopping) > 0 {
			orLater = ", or a later one in the log of an orderer"
		}
		fmt.Fprintf(w, "chain\tcontinues after block %d%s\n", r.run.Tip, orLater)
	}
	if !r.run.State.HasBlocks() && len(stopping) > 0 {
		printKeys(w, "will stop", stopping)
		fmt.Fprintf(w, "\tuntil the recovery is complete: they cannot continue without it\n")
	}
	printKeys(w, "signed by", r.Signers)
	r.printNext(w)
}

// stopping returns the present orderers that go on.
func (r *recoveryResult) stopping() []string {
	return slices.DeleteFunc(change.IDs(r.run.Current.Orderers), func(id string) bool { return slices.Contains(r.Lost, id) })
}

func (r *recoveryResult) committedLine(w io.Writer) {
	fmt.Fprintf(w, "committed\tin block %d; the next orderers begin at height %d\n", r.Height, r.Height+1)
}

func (r *recoveryResult) printNext(w io.Writer) {
	switch missing := r.Required - len(r.Signers); {
	case r.Height > 0:
		r.committedLine(w)
	case r.File == "":
		fmt.Fprintf(w, "next\tthe same command with --key FILE, by an administrator\n")
	default:
		what := "the request that the remaining orderers stop"
		if r.run.State.HasBlocks() {
			what = "the seal of the block with the next orderers"
		}
		printMustSign(w, r.open, missing)
		fmt.Fprintf(w, "\t%s\nfile\t%s\n", what, r.File)
		fmt.Fprintf(w, "next\tpeer chain recover --file %s --key FILE, with the same --api, by each of them\n", cli.ShellQuoted(r.File))
	}
}
