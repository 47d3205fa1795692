package main

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"connectrpc.com/connect"

	"grapevine/api/apipb"
	"grapevine/chain"
	"grapevine/cmd/internal/cli"
	"grapevine/cmd/peer/internal/verification"
	"grapevine/genesis"
	"grapevine/internal/admin/change"
	"grapevine/internal/admin/served"
	"grapevine/internal/client/apicall"
	"grapevine/internal/files/homefile"
)

func ledgerCommand() *cobra.Command {
	return cli.Group("ledger", "Verify, export, import and prune the chain", "  peer ledger verify --home alice\n  peer ledger export archive",
		ledgerVerifyCommand(), ledgerExportCommand(), ledgerImportCommand(), ledgerPruneCommand(), ledgerResetCommand())
}

func ledgerVerifyCommand() *cobra.Command {
	var home string
	network := networkDefinition{path: genesisFile}
	cmd := &cobra.Command{
		Use:   "verify --home DIR | --api ADDR | PATH…",
		Short: "Verify a complete ledger and the other files of a home, exported blocks, or a backup",
		Long: `Verify all files of a home, without changing them. The peer must not run. In the ledger
the command verifies every hash, signature, parent and index entry, and that there is no
other data. It also checks that configuration, genesis, identity, orderer's lock,
journal, evidence against the orderer and incarnation are readable and consistent.
Of the application's snapshots it checks every chunk, the certificate and the block.

The command lists each checked part. If a part is damaged, the command describes the
damage, and the exit code is 6. An incomplete write after a crash is no damage: the
command shows what the next start will recover.

With --api the command verifies the blocks that a running peer serves: every hash,
signature and parent, and that the peer finds each block by its ID. It does not verify
the index of transactions. If the peer has deleted old blocks, the command verifies the
changes of the rules in them, and all blocks after the first one that is left.

With paths the command verifies files of peer ledger export, or all such files in a
directory. It needs the network's genesis.json, and no connection. It does not detect a
transaction that two blocks have; peer ledger import does. In a directory of peer backup it
also checks home.tar and the snapshot, and that no part is missing; a backup has its own
genesis.`,
		Example: `  peer ledger verify --home alice
  peer ledger verify --api 127.0.0.1:9700
  peer ledger verify archive --genesis genesis.json`,
	}
	homeFlag(cmd, &home)
	cmd.Flags().Var(cli.Path(&network.path), "genesis", "genesis file of the network, for exported blocks")
	addr, creds, out := apiFlag(cmd), credentialFlags(cmd), cli.OutputFlag(cmd)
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
			res, err = verification.Paths(cmd.Context(), nil, paths, progress)
		case len(paths) > 0:
			var g *genesis.Genesis
			if g, err = network.forFile(cmd); err == nil {
				res, err = verification.Paths(cmd.Context(), g, paths, progress)
			}
		case cmd.Flags().Changed("api"):
			res, err = verifyServed(cmd.Context(), creds, *addr, progress)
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
type verifyResult = verification.Result

func verifiedTable(w io.Writer, r verifyResult) {
	fmt.Fprintf(w, "height\t%d\ntip\t%s\nblocks\t%d\ntransactions\t%d\nbytes\t%d\n", r.Height, r.TipID, r.Blocks, r.Txs, r.Bytes)
	for _, c := range r.Checked {
		if c.Fault != "" {
			c.Found = "DAMAGED"
		}
		fmt.Fprintf(w, "%s\t%s\n", c.What, c.Found)
	}
	verdict := "no damage found"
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
	cfg, err := defaultSettings().loadHome(home, new(pflag.FlagSet))
	if err == nil {
		err = checkSettings(home, cfg)
	}
	if err != nil {
		if cli.ExitCode(err) != cli.ExitNotFound { // the home exists, but a node would not start with it
			err = cli.CheckFailed(err)
		}
		return verifyResult{}, err
	}
	return verification.Home(cfg, progress)
}

// verifyServed verifies the chain that the node at addr serves.
func verifyServed(ctx context.Context, creds *credentials, addr string, progress func(height, tip uint64)) (verifyResult, error) {
	client, err := creds.dial(addr)
	if err != nil {
		return verifyResult{}, err
	}
	defer client.Close()
	status, err := client.Status(ctx)
	if err != nil {
		return verifyResult{}, err
	}
	rules, err := firstRules(ctx, apicall.Of(client), status)
	if err != nil {
		return verifyResult{}, err
	}
	v, err := served.Verify(ctx, client, status, rules, progress)
	return verification.OfChain(v, err), err
}

// firstRules returns the rules for a network's first block, as a node reports them.
func firstRules(ctx context.Context, node *apicall.Node, s *apipb.GetStatusResponse) (*chain.Rules, error) {
	got, err := apicall.Call(ctx, node, node.RPC.GetRules, &apipb.GetRulesRequest{Height: 1})
	if connect.CodeOf(err) == connect.CodeUnimplemented { // an earlier release, whose networks have rules that never change
		return change.ParseRules(s.GenesisId, &apipb.Rules{Orderers: []string{s.Orderer}, OrdererThreshold: 1, Limits: s.Limits})
	}
	if err != nil {
		return nil, err
	}
	return change.ParseRules(s.GenesisId, got.Rules)
}
