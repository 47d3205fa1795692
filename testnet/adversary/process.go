package adversary

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"

	"grapevine/genesis"
)

// A crowd of malicious peers keeps thousands of goroutines runnable. In the same process, the goroutines that submit transactions
// and watch the ledgers would wait behind them for seconds, and that wait would count as the honest peers' latency.

// crowdOrder tells a process which malicious peers to run.
type crowdOrder struct {
	Case    string
	Genesis string   // path of the file
	Expiry  uint64   // height at which the malicious peers' transactions expire
	Peers   []string // multiaddrs of the honest peers
}

// RunCrowd is the program that Config.CrowdCommand starts. It reads a case from in, starts its malicious peers, and writes their IDs to
// out. It stops them at the end of in, so that they do not outlive the process that has started them.
func RunCrowd(ctx context.Context, in io.Reader, out io.Writer) error {
	var order crowdOrder
	if err := json.NewDecoder(in).Decode(&order); err != nil {
		return fmt.Errorf("reading the case: %w", err)
	}
	cases := Cases()
	i := slices.IndexFunc(cases, func(c Case) bool { return c.Name == order.Case })
	if i < 0 {
		return fmt.Errorf("there is no case %q", order.Case)
	}
	g, err := genesis.Load(order.Genesis)
	if err != nil {
		return err
	}
	ids, stop, err := join(ctx, &cases[i], g, order.Expiry, order.Peers)
	if err == nil {
		err = json.NewEncoder(out).Encode(ids)
	}
	if err == nil {
		_, err = io.Copy(io.Discard, in)
	}
	return errors.Join(err, stop())
}

// joinAsProcess is like join, but the malicious peers run in a process of their own.
func joinAsProcess(ctx context.Context, command []string, order crowdOrder) (ids []string, stop func() error, err error) {
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Stderr = os.Stderr
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err = errors.Join(inErr, outErr); err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return nil, func() error { return nil }, fmt.Errorf("starting the malicious peers: %w", err)
	}
	stop = func() error { return errors.Join(in.Close(), cmd.Wait()) }
	if err = json.NewEncoder(in).Encode(order); err == nil {
		err = json.NewDecoder(out).Decode(&ids)
	}
	if err != nil {
		return nil, stop, fmt.Errorf("starting the malicious peers: %w", err)
	}
	return ids, stop, nil
}
