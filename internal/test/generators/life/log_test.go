package life

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"regexp"
	"slices"
	"strings"

	"grapevine/genesis"
	"grapevine/internal/text/logline"
)

// logLevel is the least level of the peers' lines in the output. GRAPEVINE_TEST_LOG lowers it.
var logLevel = map[bool]slog.Level{false: slog.LevelInfo, true: slog.LevelDebug}[os.Getenv("GRAPEVINE_TEST_LOG") != ""]

// accusations are the warnings that honest peers never have a reason for.
var accusations = []string{
	"an orderer proposed an invalid block", "an orderer has voted for two blocks in one round", "peer cut off", "member signs two records under one version",
	"other peers report another state of the application", "a replayed block gives another hash than before",
}

// signsOfDivergence are the lines for which a wrongly executed block is a reason.
var signsOfDivergence = []string{
	"other peers report another state of the application", "a replayed block gives another hash than before",
	"the application has diverged from most other peers", "the application has diverged from the orderers",
}

// awaitsRenewal matches the reasons of an orderer that has begun without a state, before and after a restart.
var awaitsRenewal = regexp.MustCompile(`its state is missing|it does not belong to the orderers' group yet|it does not know what it has voted`)

// logChecker prints a peer's log, and reports the lines for which the operators have given no reason.
type logChecker struct {
	peer    *peer
	process *process
	attrs   []slog.Attr
}

func (l *logChecker) Enabled(_ context.Context, level slog.Level) bool { return level >= logLevel }
func (l *logChecker) WithGroup(string) slog.Handler                    { return l }

func (l *logChecker) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &logChecker{l.peer, l.process, slices.Concat(l.attrs, attrs)}
}

func (l *logChecker) Handle(_ context.Context, r slog.Record) error {
	if r.Message == logline.BlockAccepted && logLevel > slog.LevelDebug {
		return nil
	}
	var line strings.Builder
	fmt.Fprintf(&line, "%v %v %s", l.peer, r.Level, r.Message)
	r = r.Clone()
	r.AddAttrs(l.attrs...)
	r.Attrs(func(a slog.Attr) bool { fmt.Fprintf(&line, " %v", a); return true })
	l.peer.w.logf("%s", &line)
	switch {
	case r.Message == "this peer cannot catch up":
		l.process.isStranded.Store(true)
	case r.Message == "node fails, and ends": // Run returns the error
	case strings.HasPrefix(r.Message, "orderer signs nothing") && l.peer.hasForgot.Load():
	case r.Message == "orderer signs nothing" && awaitsRenewal.MatchString(line.String()) && l.peer.mayHaveJoinedEarly():
	case r.Message == "an orderer has voted for two blocks in one round" && l.peer.w.expectsEquivocation(line.String()):
	case slices.Contains(signsOfDivergence, r.Message) && l.peer.w.faultyBlock.Load() > 0:
	case r.Level >= slog.LevelError || slices.Contains(accusations, r.Message):
		l.peer.w.fail("a peer logs: "+withoutDetails(r.Message), "%s", &line)
	}
	return nil
}

// expectsEquivocation reports whether a log line names an orderer whose operator has made it forget its votes.
func (w *network) expectsEquivocation(line string) bool {
	return slices.ContainsFunc(w.peers(), func(p *peer) bool {
		isNamed := strings.Contains(line, " orderer="+genesis.PeerID(p.key.Public()))
		return isNamed && p.mayEquivocate.Load()
	})
}

var details = regexp.MustCompile(`\S*[0-9]\S*`)

// withoutDetails returns the start of a text without what varies between runs: heights, IDs and paths.
func withoutDetails(text string) string {
	text, _, _ = strings.Cut(details.ReplaceAllString(text, "N"), "\n")
	return text[:min(len(text), 100)]
}
