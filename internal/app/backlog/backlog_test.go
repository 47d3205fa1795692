package backlog

import (
	"strings"
	"testing"
	"time"
)

func TestOnlyMostOrderersCloseTheIntake(t *testing.T) {
	const open = 0
	for reports, want := range map[string]uint64{
		"": open, "7": 7, "7,": open, "7,,,": open, "7,8,,": open, "7,8,,x": open, "7,8,-1,99999999999999999999": open,
		"7,8,9,": 9, "0,8,8,": 8, "7,8,9,1000": 9,
	} {
		height, isOverloaded := Overloaded(strings.Split(reports, ","))
		if height != want || isOverloaded != (want != open) {
			t.Errorf("the reports %q give %d, %v: want %d", reports, height, isOverloaded, want)
		}
	}
}

func TestCapacityFollowsTheRecentCost(t *testing.T) {
	var m Meter
	now := time.Unix(1e9, 0)
	execute := func(txs int, took time.Duration) {
		m.Begun(now, txs)
		now = now.Add(took)
		m.Committed(now, false)
	}
	want := func(txs int64, when string) {
		t.Helper()
		if got, isKnown := m.Capacity(now, 0); got != txs || isKnown != (txs > 0) {
			t.Errorf("%s the capacity is %d, %v: want %d", when, got, isKnown, txs)
		}
	}

	execute(1, time.Second)
	want(0, "after one slow write")
	execute(100_000, time.Second)
	want(300_000, "after cheap transactions")
	execute(40, time.Second)
	want(120, "after costly ones")

	m.Begun(now, 40)
	now = now.Add(time.Second / 2)
	want(140, "halfway through a block")
	now = now.Add(3500 * time.Millisecond)
	want(30, "during a long block")
	now = now.Add(time.Hour)
	want(1, "during a hang")
}
