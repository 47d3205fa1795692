package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"grapevine/api"
	"grapevine/block"
	"grapevine/chain"
	"grapevine/cmd/internal/cli"
	"grapevine/internal/admin/change"
	"grapevine/node"
)

// changeResult is the output of the commands that propose, sign and submit a change.
type changeResult struct {
	ChainID   string       `json:"chain_id"`
	GenesisID string       `json:"genesis_id"`
	Rules     uint32       `json:"rules"` // number of the rules that the change replaces
	Steps     []changeStep `json:"steps"`
	Notes     []string     `json:"notes,omitempty"` // consequences that the steps do not show, for people
	Signers   []string     `json:"signers"`         // IDs of the administrators that have signed
	Required  int          `json:"required"`        // how many administrators must sign; 0: unknown, since no peer was asked
	File      string       `json:"file,omitempty"`
	Height    uint64       `json:"height,omitempty"` // of the block with the change; 0: not committed
	From      uint64       `json:"from,omitempty"`   // first height to which the new rules apply

	change  *change.File
	current change.Current // the rules that the change replaces
	next    string         // the next command
}

type changeStep struct {
	Action string `json:"action"`
	Value  string `json:"value"`
}

func changeSteps(c *change.File) (steps []changeStep) {
	for _, s := range c.Change.Steps {
		steps = append(steps, changeStep{s.Action.String(), s.Operand()})
	}
	return steps
}

// newChangeResult returns the result for a change. If the rules are known, only their administrators count as signers.
func newChangeResult(c *change.File, current change.Current) *changeResult {
	r := &changeResult{ChainID: current.ChainID, GenesisID: c.Network.String(), Rules: c.Change.Rules, Steps: changeSteps(c), change: c, current: current}
	r.Signers, r.Notes = change.IDs(c.Signers()), c.Notes(current.Rules)
	if current.Rules != nil {
		r.Required, r.Signers = current.AdministratorThreshold, change.IDs(c.ByAdministrators(current.Rules).Signers())
	}
	return r
}

func (r *changeResult) missing() int { return r.Required - len(r.Signers) }

// table prints what the change does, and who has to sign it.
func (r *changeResult) table(w io.Writer) {
	fmt.Fprintf(w, "network\t%s, with genesis %s\n", r.ChainID, r.change.Network.Short())
	label := "change"
	for _, s := range r.change.Change.Steps {
		fmt.Fprintf(w, "%s\t%s\n", label, describeStep(s, r.current.Rules))
		label = ""
	}
	for _, note := range r.Notes {
		fmt.Fprintf(w, "note\t%s\n", note)
	}
	printKeys(w, "signed by", r.Signers)
	switch {
	case r.Height > 0:
		fmt.Fprintf(w, "committed\tin block %d; the new rules apply from height %d\n", r.Height, r.From)
	case r.Required == 0:
	case r.missing() > 0:
		printMustSign(w, r.change.Unsigned(r.current.Administrators), r.missing())
	case r.change.CheckAdministrators(r.current.Rules) != nil:
		fmt.Fprintf(w, "must sign\tenough of the next administrators and each new one, to prove that their keys exist; or submit with --%s\n", change.ConfirmFlag)
	default:
		fmt.Fprintf(w, "must sign\tnobody else\n")
	}
	if r.File != "" {
		fmt.Fprintf(w, "file\t%s\n", r.File)
	}
	if r.next != "" {
		fmt.Fprintf(w, "next\t%s\n", r.next)
	}
}

// printMustSign lists the administrators that have not signed, and says how many of them have to.
func printMustSign(w io.Writer, open []block.PublicKey, missing int) {
	label := "must sign"
	if len(open) > missing {
		label = fmt.Sprintf("%d of these must sign", missing)
	}
	printKeys(w, label, change.IDs(open))
}

// describeStep describes a step in words. Rules are the rules before the change, or nil if they are unknown.
func describeStep(s chain.Step, r *chain.Rules) string {
	name, isSetting := change.SettingName(s.Action)
	switch {
	case !isSetting || s.Action == chain.SetHeaderVersion || s.Action == chain.SetOrdering:
		return s.String()
	case r == nil:
		return fmt.Sprintf("set %s to %s", name, formatSetting(s.Action, s.Value))
	}
	return fmt.Sprintf("set %s to %s; it is %s now", name, formatSetting(s.Action, s.Value), formatSetting(s.Action, change.Setting(r, s.Action)))
}

// suggestNext sets the next command for a change in a file.
func (r *changeResult) suggestNext() {
	file := cli.ShellQuoted(r.File)
	switch {
	case r.Required == 0:
		r.next = fmt.Sprintf("peer chain submit %s, after enough administrators have signed", file)
	case r.missing() > 0 || r.change.CheckAdministrators(r.current.Rules) != nil:
		r.next = fmt.Sprintf("peer chain sign %s --key FILE, by each of them", file)
	default:
		r.next = "peer chain submit " + file
	}
}

// errIncomplete returns the error for a change that cannot be submitted yet.
func (r *changeResult) errIncomplete() error {
	return cli.Refused(fmt.Errorf("%d of %d administrators have signed, so the change was not submitted: send %s to the others, who sign it with peer chain sign", len(r.Signers), r.Required, r.File))
}

// submitFlags has the flags of the commands that submit a change.
type submitFlags struct {
	confirmed bool
	force     bool // members may be away, or have older software
	timeout   *time.Duration
	out       *cli.Output
}

func (s *submitFlags) addFlags(cmd *cobra.Command) {
	confirmFlag(cmd, &s.confirmed)
	s.timeout = cmd.Flags().Duration("timeout", time.Minute, "how long to wait until a block has the change")
	s.out = cli.OutputFlag(cmd)
}

// addForceFlag adds the flag --force of changes that older software cannot follow.
func (s *submitFlags) addForceFlag(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&s.force, "force", false, "switch to BFT, or introduce writers, idle_interval or skipping, although members that do not order have older software")
}

// versionCertificates is the lowest protocol version of peers that sign results. The same release has brought the block rules.
const versionCertificates = node.VersionBlockRules

// orderingOf returns the choice of an ordering protocol, which may be empty.
func orderingOf(protocol string) change.Ordering {
	return change.Ordering{Protocol: protocol, Version: node.VersionBFT}
}

// switchFlag adds the flag --ordering of a change.
func switchFlag(cmd *cobra.Command, protocol *string) {
	cmd.Flags().Var(cli.Text(protocol, change.BFT, change.Raft), "ordering", "bft: switch the orderers to BFT, permanently; raft: do not; none: switch if one orderer becomes several")
}

func confirmFlag(cmd *cobra.Command, confirmed *bool) {
	cmd.Flags().BoolVar(confirmed, change.ConfirmFlag, false, "confirm that the next administrators have their keys, although some of them have not signed")
}

// check returns an error unless a change has the signatures that it needs.
func (s *submitFlags) check(r *changeResult) error {
	if r.missing() > 0 {
		return r.errIncomplete()
	}
	if s.confirmed {
		return nil
	}
	return r.change.CheckAdministrators(r.current.Rules)
}

// checkMembers returns an error that names the members whose software could not follow a change.
func (s *submitFlags) checkMembers(ctx context.Context, n change.Node, current change.Current, c *change.File) error {
	if err := orderingOf("").CheckMembers(ctx, n, current, c, s.force); err != nil {
		return err
	}
	if err := c.CheckApplications(ctx, n, current, node.VersionApplications, s.force); err != nil {
		return err
	}
	if err := c.CheckBlockRules(ctx, n, current, node.VersionBlockRules, s.force); err != nil {
		return err
	}
	return c.CheckWriters(ctx, n, current, node.VersionWriters, s.force)
}

// commit submits a change, waits until it is in a block, and prints the result.
func (s *submitFlags) commit(cmd *cobra.Command, client *api.Client, r *changeResult) error {
	if err := s.check(r); err != nil {
		return err
	}
	if err := s.checkMembers(cmd.Context(), client, r.current, r.change); err != nil {
		return err
	}
	if err := r.change.AwaitOrderers(cmd.Context(), client, r.current, cmd.ErrOrStderr()); err != nil {
		return err
	}
	timeoutErr := cli.TimedOut(fmt.Errorf("in no block after %s (--timeout); the change remains pending, and peer chain show lists it when it is committed", *s.timeout))
	ctx, cancel := context.WithTimeoutCause(cmd.Context(), *s.timeout, timeoutErr)
	defer cancel()
	printNote(cmd.ErrOrStderr(), r.current.Note)
	height, err := r.change.Commit(ctx, client, r.current.Rules)
	if err != nil {
		return err
	}
	r.Height, r.From = height, height+1
	return s.out.Print(cmd, r, r.table)
}

// administratorKeyFlag adds the flag --key. It has no default, so that nobody signs a change by mistake.
func administratorKeyFlag(cmd *cobra.Command, paths *[]string) {
	cmd.Flags().Var(cli.Paths(paths), "key", "key file of an administrator who signs the change, or the public key file of a key in ssh-agent; repeat the flag for several")
}

// loadKeys reads the files of --key.
func loadKeys(paths []string) (keys []change.Key, err error) {
	for _, path := range paths {
		key, err := change.LoadKey(path)
		if err != nil {
			return nil, notFoundIfMissing(err)
		}
		keys = append(keys, key)
	}
	return keys, nil
}
