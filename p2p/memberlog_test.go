package p2p

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/p2p/membership"
)

func TestManyDeathsAreSummarized(t *testing.T) {
	var out strings.Builder
	log := slog.New(slog.NewTextHandler(&out, nil))
	wantLines := func(count int, text string) {
		t.Helper()
		if strings.Count(out.String(), "\n") != count || strings.Count(out.String(), text) != count {
			t.Errorf("want %d lines with %q, got:\n%s", count, text, &out)
		}
		out.Reset()
	}
	var m memberLog
	now := time.Unix(1000, 0)

	for i := range byte(100) {
		m.add(now, log, membership.StateChanged{Key: block.PublicKey{i}, State: membership.Dead}, 7)
		m.tick(now, log, 7)
	}
	wantLines(maxMemberLines, "member is dead")

	now = now.Add(memberLogWindow)
	m.tick(now, log, 7)
	wantLines(1, "suspect=0 dead=90 left=0 back=0 members=7")

	m.add(now, log, membership.StateChanged{State: membership.Alive}, 8)
	m.tick(now.Add(memberLogWindow), log, 8)
	wantLines(1, "member is back")
}
