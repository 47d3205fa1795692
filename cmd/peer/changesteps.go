package main

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"grapevine/chain"
	"grapevine/cmd/internal/cli"
	"grapevine/genesis"
	"grapevine/internal/admin/change"
	"grapevine/internal/text/suggest"
)

// keyFlagTexts has the help texts of these flags.
var keyFlagTexts = map[chain.Action]string{
	chain.AddMember:           "peer IDs to add to the members, who may connect if admission is list",
	chain.RemoveMember:        "peer IDs to remove from the members",
	chain.Exclude:             "peer IDs that may not connect, even if admission is open",
	chain.Readmit:             "excluded peer IDs that may connect again",
	chain.AddOrderer:          "peer IDs of new orderers",
	chain.RemoveOrderer:       "peer IDs of orderers to remove",
	chain.AddAdministrator:    "new administrators, as IDs, key files, or files with IDs",
	chain.RemoveAdministrator: "IDs of administrators' keys to remove",
	chain.AddWriter:           "IDs of keys to add to the writers, who alone may send transactions if write_access is list",
	chain.RemoveWriter:        "IDs of keys to remove from the writers",
}

// settings returns the actions of --set.
func settingActions() (actions []chain.Action) {
	for a := chain.SetAdmission; a <= chain.SetMaxLifetime; a++ {
		actions = append(actions, a)
	}
	return append(actions, chain.SetWriteAccess, chain.SetIdleInterval, chain.SetSkipping, chain.SetMaxBlockGas, chain.SetMinBlockInterval)
}

// stepFlags has the flags that describe the steps of a change.
type stepFlags struct {
	ids   map[chain.Action]*[]string
	files map[chain.Action]*[]string // files with more IDs
	set   []string                   // name=value
	given func(flag string) bool

	newKeys []change.Key // the key files of --add-administrator, after steps
}

func addStepFlags(cmd *cobra.Command) *stepFlags {
	f := &stepFlags{ids: map[chain.Action]*[]string{}, files: map[chain.Action]*[]string{}, given: cmd.Flags().Changed}
	for a := chain.AddMember; a <= chain.RemoveWriter; a++ {
		f.ids[a] = new([]string)
		cmd.Flags().Var(publicKeys(f.ids[a]), change.KeyFlags[a], keyFlagTexts[a])
		if a <= chain.Readmit || a >= chain.AddWriter {
			f.files[a] = new([]string)
			cmd.Flags().Var(cli.Files(f.files[a]), change.KeyFlags[a]+"-file", "file with more IDs for --"+change.KeyFlags[a]+", one per line; may be repeated")
		}
	}
	cmd.Flags().Var(cli.List(&f.set), "set", "settings to change, as name=value; the names are "+strings.Join(settingNames(), ", "))
	return f
}

func settingNames() (names []string) {
	for _, a := range settingActions() {
		name, _ := change.SettingName(a)
		names = append(names, name)
	}
	return names
}

// steps returns the steps that the flags describe.
func (f *stepFlags) steps(warnings io.Writer) ([]chain.Step, error) {
	var steps []chain.Step
	for a := chain.AddMember; a <= chain.RemoveWriter; a++ {
		ids := *f.ids[a]
		if f.given(change.KeyFlags[a]) && len(ids) == 0 { // for example because a variable of a script is empty
			return nil, cli.Usagef("--%s names nobody: want one or more IDs", change.KeyFlags[a])
		}
		if a == chain.AddAdministrator {
			var err error
			if ids, f.newKeys, err = readAdministrators(change.KeyFlags[a], ids, warnings); err != nil {
				return nil, err
			}
		}
		if paths := f.files[a]; paths != nil {
			listed, err := readLists(change.KeyFlags[a]+"-file", *paths, warnings)
			if err != nil {
				return nil, err
			}
			ids = append(ids, listed...)
		}
		parse := change.ParseIDs
		if a == chain.AddMember || a == chain.AddOrderer || a == chain.AddWriter {
			parse = change.ParseNewIDs
		}
		keys, err := parse(change.KeyFlags[a], ids)
		if err != nil {
			return nil, err
		}
		for _, key := range keys {
			steps = append(steps, chain.Step{Action: a, Key: key})
		}
	}
	for _, text := range f.set {
		s, err := parseSetting(text)
		if err != nil {
			return nil, cli.Usagef("--set %s: %w", text, err)
		}
		steps = append(steps, s)
	}
	return steps, change.CheckDuplicates(steps)
}

// parseSetting parses a value of --set, such as "max_tx_bytes=1MiB".
func parseSetting(text string) (chain.Step, error) {
	name, value, hasValue := strings.Cut(text, "=")
	if !hasValue {
		return chain.Step{}, fmt.Errorf("want name=value, such as max_tx_bytes=64KiB")
	}
	for _, a := range settingActions() {
		if known, _ := change.SettingName(a); known == strings.ReplaceAll(name, "-", "_") {
			n, err := parseSettingValue(a, value)
			return chain.Step{Action: a, Value: n}, err
		}
	}
	return chain.Step{}, fmt.Errorf("unknown setting %q: %s", name, suggest.DidYouMean(name, settingNames()))
}

func parseSettingValue(a chain.Action, text string) (n uint64, err error) {
	switch a {
	case chain.SetAdmission:
		return parseAccess(text, chain.AdmitAll, chain.AdmitMembers)
	case chain.SetWriteAccess:
		return parseAccess(text, chain.WriteAll, chain.WriteListed)
	case chain.SetSkipping:
		var skipping string
		err = skippingRule(&skipping).Set(text)
		if skipping == genesis.SkipNothing {
			return chain.SkipNothing, err
		}
		return chain.SkipByPrefix, err
	case chain.SetMinBlockInterval:
		err = milliseconds{&n, genesis.CheckMinBlockInterval}.Set(text)
		return n, err
	case chain.SetIdleInterval:
		err = milliseconds{&n, genesis.CheckIdleInterval}.Set(text)
		return n, err
	case chain.SetMaxTxBytes, chain.SetMaxBodyBytes:
		size := 0
		err = cli.Size(&size).Set(text)
		return uint64(size), err
	}
	err = cli.Number(&n).Set(text)
	return n, err
}

// parseAccess returns the value for the text "open" or "list".
func parseAccess(text string, open, list uint64) (uint64, error) {
	access := ""
	if err := cli.Text(&access, "open", "list").Set(text); err != nil || access == "open" {
		return open, err
	}
	return list, nil
}

// formatSetting returns the value of a setting in the format of --set.
func formatSetting(a chain.Action, value uint64) string {
	if a == chain.SetMaxTxBytes || a == chain.SetMaxBodyBytes {
		return cli.Size(new(int(value))).String()
	}
	return chain.Step{Action: a, Value: value}.Operand()
}
