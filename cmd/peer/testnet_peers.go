package main

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"grapevine/cmd/internal/cli"
	"grapevine/internal/p2p/emulation"
	"grapevine/testnet/local"
)

const peerArgumentHelp = `

PEER is a number, a name such as peer-3, or the word leader for the orderer that makes the
blocks.`

// printEach prints a line for each peer, with its number in the format.
func printEach(cmd *cobra.Command, peers []int, format string) {
	for _, i := range peers {
		fmt.Fprintf(cmd.OutOrStdout(), format+"\n", i)
	}
}

func testnetKill() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "kill PEER…",
		Short:   "Kill peers with SIGKILL, as in a crash",
		Long:    "Kill peers with SIGKILL, as in a crash. The others have to detect that." + peerArgumentHelp,
		Example: "  peer testnet kill 3 4\n  peer testnet kill leader\n  peer testnet kill 3 --app",
		Args:    peerArguments,
	}
	dir := dirFlag(cmd)
	app := cmd.Flags().Bool("app", false, "kill the peers' applications instead")
	cmd.RunE = withNetwork(dir, func(cmd *cobra.Command, args []string, n *network) error {
		peers, err := n.peersForFault(cmd.Context(), args)
		if err != nil {
			return err
		}
		if *app {
			return n.killApps(cmd, peers)
		}

		if err := local.KillPeers(n.dir, peers); err != nil {
			return testnetError(err)
		}
		printEach(cmd, peers, "peer %d is killed")
		return nil
	})
	return cmd
}

func (n *network) killApps(cmd *cobra.Command, peers []int) error {
	for _, i := range peers {
		if err := local.KillApp(n.dir, i); err != nil {
			return testnetError(err)
		}
		fmt.Fprintf(cmd.OutOrStdout(), "the application of peer %d is killed\n", i)
	}
	return nil
}

func testnetStop() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "stop PEER…",
		Short: "Stop peers cleanly with SIGTERM, so that they leave",
		Long: `Stop peers and their applications with SIGTERM, until peer testnet start. They tell the
others that they leave, and a leader hands over first. To stop the whole testnet, use peer
testnet down.` + peerArgumentHelp,
		Example: "  peer testnet stop 3 4\n  peer testnet stop leader",
		Args:    peerArguments,
	}
	dir := dirFlag(cmd)
	timeout := cmd.Flags().Duration("timeout", stopTimeout, "how long the peers may take to stop before they are killed")
	cmd.RunE = withNetwork(dir, func(cmd *cobra.Command, args []string, n *network) error {
		peers, err := n.peersForFault(cmd.Context(), args)
		if err != nil {
			return err
		}

		stopped, err := local.Stop(n.dir, peers, *timeout)
		if err != nil {
			return testnetError(err)
		}
		for _, s := range stopped {
			fmt.Fprintf(cmd.OutOrStdout(), "peer %d is %s\n", s.Peer, s.How)
		}
		return nil
	})
	return cmd
}

func testnetStart() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "start PEER…",
		Short: "Start peers that are down, or their applications",
		Long: `Start peers that are down, or their applications. The command exits when they have the
blocks that they have missed.` + peerArgumentHelp + " After kill leader or stop leader, it is the peer that led then.",
		Example: "  peer testnet start 3 4\n  peer testnet start leader",
		Args:    peerArguments,
	}
	dir := dirFlag(cmd)
	resetLock := cmd.Flags().Bool("reset-lock", false, "for an orderer whose home is an old copy: see the same flag of peer start")
	timeout := cmd.Flags().Duration("timeout", time.Minute, "how long the peers may take to be ready")
	cmd.RunE = withNetwork(dir, func(cmd *cobra.Command, args []string, n *network) error {
		peers, err := n.peersForRepair(cmd.Context(), args, n.needsStart)
		if err != nil {
			return err
		}
		var flags []string
		if *resetLock {
			flags = append(flags, "--reset-lock")
		}

		if err := local.StartPeers(cmd.Context(), n.dir, peers, *timeout, flags...); err != nil {
			return startError(n.dir, err)
		}
		printEach(cmd, peers, "peer %d "+n.startedText())
		return nil
	})
	return cmd
}

// needsStart reports whether a peer or its application is down.
func (n *network) needsStart(i int) bool {
	running, _ := n.Peers[i].Process.Running()
	appRunning, _ := n.Peers[i].App.Process.Running()
	return !running || n.AppCommand != "" && !appRunning
}

// startedText says what is known about a peer after its start.
func (n *network) startedText() string {
	if emulation.Dir(n.dir).IsPartitioned() {
		return "runs, and the testnet is still partitioned"
	}
	return "is ready"
}

func testnetPause() *cobra.Command {
	cmd := &cobra.Command{
		Use:        "pause PEER…",
		SuggestFor: []string{"suspend", "freeze"},
		Short:      "Suspend peers with SIGSTOP, as on a frozen machine",
		Long: `Suspend peers with SIGSTOP, until peer testnet resume. They keep their memory and their
sockets, but answer neither peers nor clients.` + peerArgumentHelp,
		Example: "  peer testnet pause 3 4\n  peer testnet pause leader",
		Args:    peerArguments,
	}
	cmd.RunE = withNetwork(dirFlag(cmd), func(cmd *cobra.Command, args []string, n *network) error {
		peers, err := n.peersForFault(cmd.Context(), args)
		if err != nil {
			return err
		}

		if err := local.Pause(n.dir, peers); err != nil {
			return testnetError(err)
		}
		printEach(cmd, peers, "peer %d is paused")
		return nil
	})
	return cmd
}

func testnetResume() *cobra.Command {
	cmd := &cobra.Command{
		Use:        "resume [PEER…]",
		SuggestFor: []string{"unpause", "continue"},
		Short:      "Let paused peers continue",
		Long: `Let the named peers continue, or all paused peers. After a long pause they need some
seconds to connect again.` + peerArgumentHelp + " After pause leader, it is the peer that led then.",
		Example: "  peer testnet resume\n  peer testnet resume leader",
	}
	cmd.RunE = withNetwork(dirFlag(cmd), func(cmd *cobra.Command, args []string, n *network) error {
		peers, err := n.peersForRepair(cmd.Context(), args, n.isPaused)
		if err != nil {
			return err
		}
		if len(args) == 0 {
			peers = n.Paused()
		}
		if len(peers) == 0 {
			fmt.Fprintln(cmd.OutOrStdout(), "no peer is paused")
			return nil
		}

		if err := local.Resume(n.dir, peers); err != nil {
			return testnetError(err)
		}
		printEach(cmd, peers, "peer %d is resumed")
		return nil
	})
	return cmd
}

func (n *network) isPaused(i int) bool { return n.Peers[i].Paused() }

// returnHint returns the advice that brings back a peer that is paused or down.
func (n *network) returnHint(i int) string {
	verb := "start"
	if n.isPaused(i) {
		verb = "resume"
	}
	return fmt.Sprintf("%[1]s peer %[2]d with peer testnet %[1]s %[2]d --dir %[3]s", verb, i, cli.ShellQuoted(n.dir))
}
