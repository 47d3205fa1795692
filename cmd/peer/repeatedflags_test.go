package main

import (
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/genesis"
	"grapevine/internal/admin/change"
	"grapevine/internal/test/testkit"
)

func TestRepeatedListFilesAddUp(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	var ids []string
	for range 3 {
		ids = append(ids, genesis.PeerID(sig.Generate().Public()))
	}
	clitest.Write(t, ids[0]+"\n"+ids[1], "a")
	clitest.Write(t, ids[1]+"\n"+ids[2], "b")

	for _, action := range []chain.Action{chain.AddMember, chain.RemoveMember, chain.Exclude, chain.Readmit, chain.AddWriter, chain.RemoveWriter} {
		cmd := new(cobra.Command)
		flags := addStepFlags(cmd)
		flag := "--" + change.KeyFlags[action] + "-file"
		testkit.NoError(t, cmd.ParseFlags([]string{flag, "a", flag, "b"}))
		steps, err := flags.steps(io.Discard)
		if err != nil || len(steps) != len(ids) {
			t.Errorf("%s gives %v, %v", flag, steps, err)
		}
	}

	root := newRoot()
	root.SetOut(io.Discard)
	root.SetErr(io.Discard)
	root.SetArgs(strings.Fields("init --home alice --admit-file a --admit-file b --writer-file a --writer-file b"))
	testkit.NoError(t, root.Execute())
	g := testkit.Must(genesis.Load("alice/genesis.json"))
	if !slices.Equal(g.Writers, ids) || !slices.Equal(g.Admission.Peers, ids) {
		t.Errorf("the genesis is %s", g.Bytes())
	}
}

func TestOverriddenPathIsNamed(t *testing.T) {
	peerIn(t, t.TempDir(), "key new --file a --file b").Want(t, cli.ExitOK, "--file is repeated")
}
