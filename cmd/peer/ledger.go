package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"connectrpc.com/connect"

	"grapevine/api"
	"grapevine/api/apipb"
	"grapevine/archive"
	"grapevine/block"
	"grapevine/chain"
	"grapevine/cmd/internal/cli"
	"grapevine/genesis"
	"grapevine/internal/change"
	homes "grapevine/home"
	"grapevine/internal/homefile"
	"grapevine/internal/served"
	"grapevine/ledger"
	"grapevine/node"
)

func ledgerCommand() *cobra.Command {
	return cli.Group("ledger", "Verify, export, import and prune the chain", "  peer ledger verify --home alice\n  peer ledger export archive",
		ledgerVerifyCommand(), ledgerExportCommand(), ledgerImportCommand(), ledgerPruneCommand())
}

func ledgerVerifyCommand() *cobra.Command {
	var home string
	network := networkDefinition{path: genesisFile}
	cmd := &cobra.Command{
		Use:   "verify --home DIR | --api ADDR | PATH…",
		Short: "Verify a complete ledger and the other files of a home, exported blocks, or a backup",
		Long: `Verify all files of a home, without changing them. The node must not run. In the ledger
the command verifies every hash, signature, parent and index entry, and that there is no
other data. It also checks that configuration, genesis, identity, orderer's lock,
journal, evidence against the orderer and incarnation are readable and consistent.

The command lists each checked part. If a part is damaged, the command describes the
damage, and the exit code is 6. An incomplete write after a crash is no damage: the
command shows what the next start will recover.

With --api the command verifies the blocks that a running node serves: every hash,
signature and parent, and that the node finds each block by its ID. It does not verify
the index of transactions. If the node has deleted old blocks, the command verifies the
changes of the rules in them, and all blocks after the first one that is left.

With paths the command verifies files of peer ledger export, or all such files in a
directory. It needs the network's genesis.json, and no connection. It does not detect a
transaction that two blocks have; peer ledger import does. In a directory of peer backup it
also checks home.tar, and that no part is missing; a backup has its own genesis.`,
		Example: `  peer ledger verify --home alice
  peer ledger verify --api 127.0.0.1:9700
  peer ledger verify archive --genesis genesis.json`,
	}
	homeFlag(cmd, &home)
	cmd.Flags().Var(cli.Path(&network.path), "genesis", "genesis file of the network, for exported blocks")
	addr, out := apiFlag(cmd), cli.OutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, paths []string) error {
		if err := checkVerifyArgs(cmd, paths); err != nil {
			return err
		}
		bar := cli.NewProgress("verifying")
		progress := blockProgress(bar)
		var res verifyResult
		var err error
		switch {
		case len(paths) == 1 && homefile.IsBackup(paths[0]) && !cmd.Flags().Changed("genesis"):
			res, err = verifyPaths(cmd, nil, paths, progress)
		case len(paths) > 0:
			var g *genesis.Genesis
			if g, err = network.forFile(cmd); err == nil {
				res, err = verifyPaths(cmd, g, paths, progress)
			}
		case cmd.Flags().Changed("api"):
			res, err = verifyServed(cmd.Context(), *addr, progress)
		default:
			res, err = verifyHome(home, progress)
		}
		bar.End()
		hasResult := err == nil || res.Fault != ""
		if hasResult {
			err = errors.Join(err, out.Print(cmd, res, func(w io.Writer) { verifiedTable(w, res) }))
		}
		return err
	}
	return cmd
}

// blockProgress returns a function that shows numbers of blocks on a bar.
func blockProgress(bar *cli.Progress) func(done, total uint64) {
	return func(done, total uint64) { bar.Update(int(done), int(total), "blocks") }
}

// checkVerifyArgs returns an error unless the command line names one thing to verify.
func checkVerifyArgs(cmd *cobra.Command, paths []string) error {
	given := cmd.Flags().Changed
	switch {
	case given("home") && given("api"):
		return cli.Usagef("--home and --api: use --home for a directory, or --api for a running node")
	case len(paths) > 0 && (given("home") || given("api")):
		return cli.Usagef("%s with --home or --api: give paths for exported blocks, --home for a directory, or --api for a running node", paths[0])
	case len(paths) == 0 && given("genesis"):
		return cli.Usagef("--genesis without a path: it is for exported blocks, so name their files or directory")
	}
	return nil
}

// verifyResult is the output of peer ledger verify.
type verifyResult struct {
	OK       bool          `json:"ok"`
	Height   uint64        `json:"height"` // all blocks up to this height are valid
	TipID    string        `json:"tip_id"`
	Blocks   uint64        `json:"blocks"`
	Txs      uint64        `json:"txs"`
	Bytes    uint64        `json:"bytes"`
	Recovery string        `json:"recovery"` // description of what the next start will recover; empty: nothing
	Checked  []checkedPart `json:"checked"`  // the parts of a home, with the result of each
	Fault    string        `json:"fault"`    // description of the damage; empty: none
}

// checkedPart is a part of a home, with the result of its check.
type checkedPart struct {
	What  string `json:"what"`  // name of the part
	Found string `json:"found"` // description of its content; empty if it is damaged
	Fault string `json:"fault"` // description of the damage; empty: none
}

func verifiedTable(w io.Writer, r verifyResult) {
	fmt.Fprintf(w, "height\t%d\ntip\t%s\nblocks\t%d\ntransactions\t%d\nbytes\t%d\n", r.Height, r.TipID, r.Blocks, r.Txs, r.Bytes)
	for _, c := range r.Checked {
		if c.Fault != "" {
			c.Found = "DAMAGED"
		}
		fmt.Fprintf(w, "%s\t%s\n", c.What, c.Found)
	}
	verdict := "all is well"
	if !r.OK && r.Height == 0 {
		verdict = "fault: " + r.Fault
	} else if !r.OK {
		verdict = fmt.Sprintf("the ledger is valid up to height %d; fault: %s", r.Height, r.Fault)
	}
	fmt.Fprintf(w, "verdict\t%s\n", verdict)
}

// verifyHome verifies the files of a home directory.
func verifyHome(home string, progress func(height, tip uint64)) (verifyResult, error) {
	if err := checkHome(home); err != nil { // wrong usage, not damage
		return verifyResult{}, err
	}
	s, flags := defaultSettings(), pflag.NewFlagSet("", pflag.ContinueOnError)
	s.addFlags(flags)
	cfg, err := loadHome(home, s, func() error { return s.load(flags, filepath.Join(home, configFile)) })
	if err == nil {
		err = checkSettings(home, cfg)
	}
	if err != nil {
		if cli.ExitCode(err) != cli.ExitNotFound { // the home exists, but a node would not start with it
			err = cli.CheckFailed(err)
		}
		return verifyResult{}, err
	}
	v, err := node.Verify(cfg, progress)
	r := v.Ledger
	res := verifyResult{
		OK: err == nil, Height: r.Tip.Height, TipID: r.Tip.ID.String(),
		Blocks: r.Blocks, Txs: r.Txs, Bytes: r.Bytes, Recovery: r.Recovery.String(),
	}
	for _, p := range v.Parts {
		c := checkedPart{What: p.Name, Found: p.Found}
		if p.Err != nil {
			c.Fault = p.Err.Error()
		}
		res.Checked = append(res.Checked, c)
	}
	switch {
	case errors.Is(err, ledger.ErrHeld):
		return res, cli.Refused(fmt.Errorf("%w; to verify the ledger of a running node, use --api", err))
	case errors.Is(err, fs.ErrNotExist) && onlyMissing(v.Parts):
		return res, cli.NotFound(err)
	case len(v.Parts) == 0:
		return res, err
	case err != nil:
		res.Fault = err.Error()
		err = cli.CheckFailed(err)
	}
	return res, err
}

// onlyMissing reports whether all faults of a home are missing parts, such as a ledger, which the next start creates.
// A ledger that lacks one of its files is damaged, not missing.
func onlyMissing(parts []node.Part) bool {
	for _, p := range parts {
		missing := errors.Is(p.Err, fs.ErrNotExist) && !errors.Is(p.Err, ledger.ErrCorrupt)
		if p.Err != nil && !missing {
			return false
		}
	}
	return true
}

// verifyServed verifies the chain that the node at addr serves.
func verifyServed(ctx context.Context, addr string, progress func(height, tip uint64)) (verifyResult, error) {
	client := api.Dial(addr)
	defer client.Close()
	status, err := client.Status(ctx)
	if err != nil {
		return verifyResult{}, err
	}
	rules, err := firstRules(ctx, client, status)
	if err != nil {
		return verifyResult{}, err
	}
	v, err := served.Verify(ctx, client, status, rules, progress)
	return chainResult(v, err), err
}

// firstRules returns the rules for a network's first block, as a node reports them.
func firstRules(ctx context.Context, client *api.Client, s *apipb.GetStatusResponse) (*chain.Rules, error) {
	got, err := client.Rules(ctx, 1, 0)
	if connect.CodeOf(err) == connect.CodeUnimplemented { // an earlier release, whose networks have rules that never change
		return change.ParseRules(s.GenesisId, &apipb.Rules{Orderers: []string{s.Orderer}, OrdererThreshold: 1, Limits: s.Limits})
	}
	if err != nil {
		return nil, err
	}
	return change.ParseRules(s.GenesisId, got.Rules)
}

// verifyPaths verifies archives and backups. If g is nil, the only path is a backup, which has its genesis.
func verifyPaths(cmd *cobra.Command, g *genesis.Genesis, paths []string, progress func(height, tip uint64)) (verifyResult, error) {
	var parts []checkedPart
	for _, dir := range slices.DeleteFunc(slices.Clone(paths), func(path string) bool { return !homefile.IsBackup(path) }) {
		info, v, err := homes.VerifyBackup(cmd.Context(), dir, g, progress)
		if err != nil {
			return chainResult(v, err), err
		}
		printWarnings(cmd, info)
		parts = append(parts, checkedPart{What: filepath.Join(dir, homefile.BackupTar), Found: fmt.Sprintf("peer %s, at %s", info.PeerID, info.Time)})
		if len(paths) == 1 {
			return chainResult(v, nil, parts...), nil
		}
	}
	v, err := archive.Verify(cmd.Context(), g, paths, progress)
	return chainResult(v, err, parts...), err
}

// chainResult returns the output for verified blocks, after other parts.
func chainResult(v archive.Verified, err error, parts ...checkedPart) verifyResult {
	res := verifyResult{OK: err == nil, Height: v.Tip.Height, Blocks: v.Blocks, Txs: v.Txs, Bytes: v.Bytes, Checked: parts}
	if v.Tip.ID != (block.ID{}) {
		res.TipID = v.Tip.ID.String()
	}
	for i, f := range v.Files {
		if i > 0 && f.First > v.Files[i-1].Last+1 {
			res.Checked = append(res.Checked, checkedPart{What: "in no file", Found: fmt.Sprintf("blocks %d to %d", v.Files[i-1].Last+1, f.First-1)})
		}
		res.Checked = append(res.Checked, checkedPart{What: f.Path, Found: fmt.Sprintf("blocks %d to %d", f.First, f.Last)})
	}
	if errors.Is(err, archive.ErrInvalid) {
		res.Fault = err.Error()
	}
	if v.Invalid != "" {
		res.Checked = append(res.Checked, checkedPart{What: v.Invalid, Fault: strings.TrimPrefix(res.Fault, v.Invalid+": ")})
	}
	return res
}
