package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"time"

	"grapevine/cmd/internal/cli"
	"grapevine/internal/p2p/emulation"
	"grapevine/internal/p2p/link"
)

// startError is testnetError for a start of peers. After a time-out it names a link that may be the cause, which the peers cannot know.
func startError(dir string, err error) error {
	links, _ := readLinks(emulation.Dir(dir))
	if links == nil || !errors.Is(err, context.DeadlineExceeded) {
		return testnetError(err)
	}
	i := slices.IndexFunc(links.Peers, hindersHandshakes)
	if i < 0 {
		return testnetError(err)
	}
	return fmt.Errorf("the links may be too poor for a handshake, which has 5 s: peer %d has %s: "+
		"lower --latency, --jitter or --loss, or raise --bandwidth, --queue or --timeout\n%w", i, linkText(links.Peers[i]), err)
}

// hindersHandshakes reports whether a link is long, narrow or lossy enough to be suspected. The bounds are guesses.
func hindersHandshakes(l link.Link) bool {
	isLong := l.Latency+l.Jitter >= 500*time.Millisecond
	isNarrow := l.BurstTime() > min(l.Queue, link.DefaultQueue)
	return isLong || isNarrow || l.Loss >= 0.1
}

// faultHints returns the commands that end a partition or a pause.
func (n *network) faultHints() (hints []string) {
	if emulation.Dir(n.dir).IsPartitioned() {
		hints = append(hints, n.healHint())
	}
	paused := n.Paused()
	if len(paused) > 0 {
		hints = append(hints, fmt.Sprintf("resume %s with peer testnet resume --dir %s", peersText(paused), cli.ShellQuoted(n.dir)))
	}
	return hints
}

// withFaultHints adds faultHints to an error, unless it is nil.
func (n *network) withFaultHints(err error) error {
	if err == nil {
		return nil
	}
	for _, hint := range n.faultHints() {
		err = fmt.Errorf("%w\n%s", err, hint)
	}
	return err
}

// outageAdvice matches what a peer advises when it cannot reach others, from the start of that clause.
var outageAdvice = regexp.MustCompile(`[;:] [^;:]*(peer check|peer chain recover|this peer's network|start them|start another peer).*`)

// printAdvice prints the peers' reasons. During a partition or a pause, the command that ends it replaces their advice, since they
// take it for a real outage.
func (n *network) printAdvice(w io.Writer, peers []peerStatus) {
	hints := n.faultHints()
	if len(hints) > 0 {
		peers = slices.Clone(peers)
		for i := range peers {
			peers[i].Reason = outageAdvice.ReplaceAllString(peers[i].Reason, "")
		}
	}

	printReasons(w, peers)
	for _, hint := range hints {
		fmt.Fprintln(w, hint)
	}
}
