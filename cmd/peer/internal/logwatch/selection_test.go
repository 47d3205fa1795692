package logwatch

import (
	"regexp"
	"strings"
	"testing"

	"grapevine/internal/test/testkit"
)

// selectedHours returns the hours of the lines that are shown of two logs. Peer 1 is a newcomer.
func selectedHours(t *testing.T, filter Filter, tail int, first, second string) (hours string) {
	t.Helper()
	dir := t.TempDir()
	n := writeTestnet(t, dir, first, second)
	n.Added = 1

	var out strings.Builder
	testkit.NoError(t, PrintLogs(t.Context(), dir, n, LogsConfig{Out: &out, Paint: plain, Tail: tail, Filter: filter}))
	for _, match := range regexp.MustCompile(`(?m)^0(\d):`).FindAllStringSubmatch(out.String(), -1) {
		hours += match[1]
	}
	return hours
}

func TestAHeightSelectsThePullThatBroughtItsBlock(t *testing.T) {
	first := logLine(1, "INFO", `"pull sent","to":"a","tip":22`) + logLine(2, "INFO", `"pull sent","to":"a","tip":22`) +
		logLine(3, "INFO", `"pull sent","to":"b","tip":22`) + logLine(5, "INFO", `"pull answered","from":"a","height":23`) +
		logLine(6, "INFO", `"pull answered","from":"a","height":24`)
	second := logLine(4, "INFO", `"block pushed","height":23`)

	for _, c := range []struct {
		filter Filter
		tail   int
		want   string
	}{
		{Filter{Heights: Heights{23, 23}}, -1, "245"},
		{Filter{Heights: Heights{24, 24}}, -1, "26"},
		{Filter{Heights: Heights{23, 24}}, -1, "2456"},
		{Filter{Heights: Heights{23, 24}}, 1, "46"},
		{Filter{Heights: Heights{23, 23}, Since: Moment{atHour(3)}}, -1, "45"},
		{Filter{}, -1, "123456"},
	} {
		if got := selectedHours(t, c.filter, c.tail, first, second); got != c.want {
			t.Errorf("%+v selects the hours %s", c, got)
		}
	}
}

func TestPullsAreShownInTheOrderOfTime(t *testing.T) {
	first := logLine(1, "INFO", `"pull sent","to":"a"`) + logLine(2, "INFO", `"pull sent","to":"b"`) +
		logLine(4, "INFO", `"pull answered","from":"b","height":23`) + logLine(5, "INFO", `"block pushed","height":23`) +
		logLine(6, "INFO", `"pull answered","from":"a","height":23`)
	second := logLine(3, "INFO", `"block pushed","height":23`)

	if got := selectedHours(t, Filter{Heights: Heights{23, 23}}, -1, first, second); got != "123456" {
		t.Errorf("got the hours %s", got)
	}
}

func TestEventsOmitTheJoinsOfFounders(t *testing.T) {
	first := logLine(1, "INFO", `"member has joined","peer":"12D3KooW1"`) + logLine(2, "INFO", `"more members have changed","joined":9`) +
		logLine(3, "INFO", `"more members have changed","joined":9,"dead":1`)
	second := logLine(4, "INFO", `"member has joined","peer":"12D3KooW0"`) + logLine(5, "INFO", `"member has joined","peer":"stranger"`)

	for filter, want := range map[Filter]string{{Events: true}: "135", {}: "12345"} {
		if got := selectedHours(t, filter, -1, first, second); got != want {
			t.Errorf("%+v selects the hours %s, want %s", filter, got, want)
		}
	}
}

func TestEventsWarnOnceOfEachOutage(t *testing.T) {
	failure := func(hour int, peer string) string { return logLine(hour, "WARN", `"cannot connect","peer":"`+peer+`"`) }
	log := failure(1, "a") + failure(2, "b") + failure(3, "a") + logLine(4, "INFO", `"neighbour up","peer":"a"`) +
		failure(5, "b") + failure(6, "a") + logLine(7, "ERROR", `"cannot connect","peer":"a"`)

	for _, c := range []struct {
		filter Filter
		tail   int
		want   string
	}{
		{Filter{Events: true}, -1, "1267"},
		{Filter{Events: true}, 2, "67"},
		{Filter{Events: true, Since: Moment{atHour(3)}}, -1, "3567"},
		{Filter{}, -1, "1234567"},
	} {
		if got := selectedHours(t, c.filter, c.tail, log, ""); got != c.want {
			t.Errorf("%+v selects the hours %s", c, got)
		}
	}
}
