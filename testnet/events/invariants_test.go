package events

import (
	"errors"
	"testing"

	"grapevine/internal/hooks/invariants"
	"grapevine/internal/test/testkit"
	"grapevine/testnet/scenario"
)

const checkedScenario = `
peers = 5
orderers = 4

[load]
tx_rate = 100
tx_size = "4KiB"
blocks = 1
every = "300ms"
`

// runChecked plays a small scenario with transactions, and returns its trace. The interval is that of the checker.
func runChecked(t *testing.T, interval int) (trace uint64, err error) {
	s, err := scenario.Parse("checked", []byte(checkedScenario))
	testkit.NoError(t, err)
	p, err := s.Plan()
	testkit.NoError(t, err)
	w, err := newWorld(p, scenario.Grapevine)
	testkit.NoError(t, err)

	if interval > 0 {
		w.checker.interval = interval
	}
	_, err = w.run(t.Context(), nil)
	return w.trace, err
}

func TestChecksLeaveTheTraceAsItIs(t *testing.T) {
	without, err := runChecked(t, 0)
	testkit.NoError(t, err)
	with, err := runChecked(t, 1)
	testkit.NoError(t, err)

	if with != without {
		t.Errorf("the trace is %x with a check after each event, and %x without", with, without)
	}
}

func TestBrokenInvariantFailsOnlyACheckedRun(t *testing.T) {
	errBroken, check := errors.New("broken"), invariants.Spread
	defer func() { invariants.Spread = check }()
	invariants.Spread = func(any) error { return errBroken }

	if _, err := runChecked(t, checkInterval); !errors.Is(err, errBroken) {
		t.Errorf("a checked run ends with %v, want %v", err, errBroken)
	}
	if _, err := runChecked(t, 0); err != nil {
		t.Errorf("an ordinary run ends with %v, want no check", err)
	}
}
