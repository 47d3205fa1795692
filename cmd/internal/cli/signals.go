package cli

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/spf13/cobra"
)

// signalRepeatWindow is how long further signals count as repetitions of the first one: a parent process may send
// a signal both to the process and to its process group, as timeout(1) does. A user needs more time for a second
// signal.
const signalRepeatWindow = time.Second

// cleansUp is true if the first signal only cancels the command's context.
var cleansUp atomic.Bool

// MustCleanUp declares that from now on the running command has something to finish or to undo after a signal.
func MustCleanUp() { cleansUp.Store(true) }

// CleaningUp makes some commands of a program, such as "testnet up", call MustCleanUp first. It returns root.
func CleaningUp(root *cobra.Command, names ...string) *cobra.Command {
	for _, name := range names {
		cmd, rest, err := root.Find(strings.Fields(name))
		if err != nil || len(rest) > 0 {
			panic("cli: there is no command " + name)
		}

		run := cmd.RunE
		cmd.RunE = func(cmd *cobra.Command, args []string) error {
			MustCleanUp()
			return run(cmd, args)
		}
	}
	return root
}

// catchSignals returns a context that the first SIGINT or SIGTERM cancels. A command may be in a call that takes no context, such
// as a read from a pipe. So if it has not returned after signalRepeatWindow, and has nothing to clean up, the process exits.
func catchSignals(program string) context.Context {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, func() {
		time.Sleep(signalRepeatWindow)
		stop() // the next signal ends the process at once
		if cleansUp.Load() {
			return
		}

		exit := func() { os.Exit(ExitFailed) }
		time.AfterFunc(signalRepeatWindow, exit) // the reader of standard error may hang
		fmt.Fprintf(os.Stderr, "%s: interrupted\n", program)
		exit()
	})
	return ctx
}
