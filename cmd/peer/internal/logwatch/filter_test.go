package logwatch

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"grapevine/internal/test/testkit"
	"grapevine/internal/text/actionlog"
)

func TestFilterSelectsByHeightTimeAndKind(t *testing.T) {
	dir := t.TempDir()
	n := writeTestnet(t, dir,
		logLine(1, "INFO", `"block pushed","height":1`)+logLine(3, "INFO", `"block pushed","height":2`)+
			logLine(5, "INFO", `"pull sent","tip":2`)+logLine(7, "INFO", `"block pushed","height":30`),
		logLine(2, "INFO", `"member has joined"`)+logLine(6, "WARN", `"this node is behind","height":2`)+"panic: at 06:\n"+
			logLine(8, "INFO", `"the orderers have a leader","height":30`))
	testkit.NoError(t, actionlog.Record(dir, actionlog.Action{Time: atHour(4), Kind: actionlog.Kill, Peers: []int{1}}))
	hours := regexp.MustCompile(`(?m)(?:^|at )0(\d):`)

	for _, c := range []struct {
		filter Filter
		tail   int
		want   string // the hours of the lines
	}{
		{Filter{Heights: Heights{2, 2}}, -1, "36"},
		{Filter{Heights: Heights{1, 29}}, -1, "136"},
		{Filter{Heights: Heights{1, 29}}, 1, "36"},
		{Filter{Since: Moment{atHour(3)}, Until: Moment{atHour(7)}}, -1, "34566"},
		{Filter{Until: Moment{atHour(3)}}, 5, "12"},
		{Filter{Events: true}, -1, "24668"},
		{Filter{Events: true, Heights: Heights{30, 30}}, -1, "8"},
		{Filter{Events: true, Since: Moment{atHour(5)}}, 2, "68"},
	} {
		var out strings.Builder
		testkit.NoError(t, PrintLogs(t.Context(), dir, n, LogsConfig{Out: &out, Paint: plain, Tail: c.tail, Filter: c.filter}))
		got := ""
		for _, match := range hours.FindAllStringSubmatch(out.String(), -1) {
			got += match[1]
		}
		if got != c.want {
			t.Errorf("%+v selects the hours %s:\n%s", c, got, &out)
		}
	}
}

func TestHeightsAreParsed(t *testing.T) {
	for text, want := range map[string]Heights{"10": {10, 10}, "10-12": {10, 12}, "10-": {10, 1<<64 - 1}} {
		var got Heights
		if err := got.Set(text); err != nil || got != want {
			t.Errorf("%q gives %v and %v, want %v", text, got, err, want)
		}
	}
	for _, text := range []string{"", "0", "-3", "12-10", "1-2-3", "tip"} {
		if new(Heights).Set(text) == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}

func TestTimesAreParsed(t *testing.T) {
	now := atHour(1)
	for text, want := range map[string]time.Time{
		"90m":                  now.Add(-90 * time.Minute),
		"00:30":                now.Add(-30 * time.Minute),
		"01:00:02.500":         now.Add(2500 * time.Millisecond),
		"23:00:00":             atHour(-1),
		"2020-02-03T04:05:06Z": time.Date(2020, 2, 3, 4, 5, 6, 0, time.UTC),
	} {
		if got, err := parseMoment(text, now); err != nil || !got.Equal(want) {
			t.Errorf("%q gives %v and %v, want %v", text, got, err, want)
		}
	}
	for _, text := range []string{"", "5", "-1m", "25:00", "yesterday"} {
		if _, err := parseMoment(text, now); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}
