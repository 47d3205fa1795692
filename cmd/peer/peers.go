package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"grapevine/cmd/internal/cli"
	"grapevine/internal/client/apicall"
	"grapevine/internal/client/failover"
	"grapevine/internal/text/errkind"
)

// peerList has the flags of a command that fails over between several nodes.
type peerList struct {
	one   *target
	addrs []string // of --api; nil: it was not given
}

// peerListFlags adds the flags of targetFlags, with an --api that takes several addresses.
func peerListFlags(cmd *cobra.Command) *peerList {
	l := &peerList{one: targetFlags(cmd)}
	flag := cmd.Flags().Lookup("api")
	flag.Value, flag.Usage = l, "address of a peer's API, or several with commas, to fail over between (GRAPEVINE_API)"
	return l
}

// String implements pflag.Value.
func (l *peerList) String() string { return strings.Join(l.addrs, ",") }

// Type implements pflag.Value.
func (l *peerList) Type() string { return "string" }

// Set implements pflag.Value. The last --api counts, as in commands for one node.
func (l *peerList) Set(text string) error {
	l.addrs = splitAddrs(text)
	return nil
}

// defaultAddrs returns the addresses that apply without --api. A command that uses one node takes the first.
func defaultAddrs() []string { return splitAddrs(cmp.Or(os.Getenv("GRAPEVINE_API"), defaultAPI)) }

// endsWithHost matches an address with credentials that is complete.
var endsWithHost = regexp.MustCompile(`@[^@]+:\d+(/[^@]*)?$`)

// splitAddrs returns the addresses in a list with commas, at least one. Since a password may have commas, one before an @ separates
// only after credentials and a port, or before a scheme. What remains ambiguous is refused by credentials.dial.
func splitAddrs(text string) (addrs []string) {
	start := 0
	for i, r := range text + "," {
		if r != ',' && r != ' ' {
			continue
		}
		addr, rest := text[start:i], strings.ToLower(strings.TrimLeft(text[i:], ", "))
		beforeScheme := strings.HasPrefix(rest, "http://") || strings.HasPrefix(rest, "https://")
		if addr == "" || beforeScheme || !strings.Contains(rest, "@") || endsWithHost.MatchString(addr) {
			if start = i + 1; addr != "" {
				addrs = append(addrs, addr)
			}
		}
	}
	if len(addrs) == 0 {
		return []string{text}
	}
	return addrs
}

// dial returns a client that tries each of the nodes once.
func (l *peerList) dial() (*failover.Peers, error) {
	addrs := l.addrs
	if given := l.one.cmd.Flags().Changed; addrs == nil && (given("dir") || given("peer") || given("home")) {
		addrs = defaultAddrs()[:1] // the selected peer replaces it
	} else if addrs == nil {
		addrs = defaultAddrs()
	}
	l.one.credentials.listed = addrs
	var cfg failover.Config
	for _, addr := range addrs {
		*l.one.addr = addr
		client, err := l.one.dial()
		if err != nil {
			return nil, err
		}
		cfg.Nodes = append(cfg.Nodes, apicall.Of(client))
	}
	return failover.New(cfg), nil
}

// streamPatience is how long a stream waits for a node to return, as in the client libraries.
const streamPatience = time.Minute

// dialForStream returns a client that outlasts a restart of its nodes. A wrong address still fails at once.
func (l *peerList) dialForStream() (*failover.Peers, error) {
	peers, err := l.dial()
	if err != nil {
		return nil, err
	}

	_, err = peers.Status(l.one.cmd.Context())
	switch cli.ExitCode(err) { // other errors are left to the stream, since a proxy may allow only that
	case cli.ExitOK:
		keepTrying(l.one.cmd, peers, streamPatience)
	case cli.ExitUnreachable:
		peers.Close()
		return nil, err
	}
	return peers, nil
}

// keepTrying makes a client wait for its nodes when all have failed, and say so.
func keepTrying(cmd *cobra.Command, peers *failover.Peers, patience time.Duration) {
	peers.KeepTrying(patience, func(cause error) {
		fmt.Fprintf(cmd.ErrOrStderr(), "warning: retrying for up to %s: %s\n", cli.FormatDuration(patience), cli.Escape(cause.Error()))
	})
}

// markOutage gives a time-out the exit code of an unreachable node if no node could be reached until then.
func markOutage(peers *failover.Peers, err error) error {
	failure, _ := errors.AsType[failover.Failure](err)
	isOutage := len(failure) == peers.Count() && cli.ExitCode(failure) == cli.ExitUnreachable
	if isOutage && cli.ExitCode(err) == cli.ExitTimeout {
		return errkind.Unreachablef("%v", err) // without its cause, which has an exit code of its own
	}
	return err
}
