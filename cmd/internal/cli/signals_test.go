package cli

import (
	"errors"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"grapevine/internal/test/testkit"
)

// commandVariable makes the test's process run a command of signallingProgram.
const commandVariable = "TEST_SIGNALLING_COMMAND"

// signallingProgram has commands that send themselves SIGTERM.
func signallingProgram() *cobra.Command {
	command := func(name string, afterSignal time.Duration) *cobra.Command {
		return &cobra.Command{Use: name, RunE: func(cmd *cobra.Command, _ []string) error {
			testkit.Must(os.FindProcess(os.Getpid())).Signal(syscall.SIGTERM)
			<-cmd.Context().Done()
			time.Sleep(afterSignal)
			return Refused(errors.New("it has returned"))
		}}
	}
	root := Root(&cobra.Command{Use: "program"}, command("stuck", time.Hour), command("tidy", 3*signalRepeatWindow))
	return CleaningUp(root, "tidy")
}

func TestFirstSignalEndsACommandUnlessItCleansUp(t *testing.T) {
	if name := os.Getenv(commandVariable); name != "" {
		os.Args = []string{"program", name}
		Main(signallingProgram())
	}
	testkit.Slow(t)

	for name, want := range map[string]int{"stuck": ExitFailed, "tidy": ExitRefused} {
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$", "-test.timeout="+testkit.Deadline().String())
		cmd.Env = append(os.Environ(), commandVariable+"="+name)
		out, _ := cmd.CombinedOutput()
		if cmd.ProcessState.ExitCode() != want {
			t.Errorf("%s has ended with %v, want the code %d: %s", name, cmd.ProcessState, want, out)
		}
	}
}
