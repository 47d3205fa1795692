package cli

import (
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"
)

// InputPatience is how long an input may take before a command treats it as open, like the output of tail -f.
const InputPatience = time.Second

// AwaitInput returns the result of a function that reads an input to its end. If that takes long, it says what the
// command waits for. A read cannot be cancelled, so AwaitInput abandons it if the command is interrupted.
func AwaitInput[T any](cmd *cobra.Command, name string, read func() (T, error)) (T, error) {
	var value, none T
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		value, err = read()
	}()

	slow := time.After(InputPatience)
	for {
		select {
		case <-done:
			return value, err
		case <-slow:
			fmt.Fprintf(cmd.ErrOrStderr(), "waiting for the end of %s\n", name)
		case <-cmd.Context().Done():
			return none, fmt.Errorf("interrupted before the end of %s", name)
		}
	}
}

// ReadStdin reads at most limit bytes of the standard input, by AwaitInput.
func ReadStdin(cmd *cobra.Command, limit int64) ([]byte, error) {
	return AwaitInput(cmd, "the standard input", func() ([]byte, error) {
		return io.ReadAll(io.LimitReader(cmd.InOrStdin(), limit))
	})
}
