package linkbench

import (
	"errors"
	"fmt"
	"io"
	"math"
	"strings"
	"testing"
	"time"

	"grapevine/internal/test/testkit"
	"grapevine/testnet/report"
)

var errNoNetwork = errors.New("no network")

// scripted returns a contender whose runs have the given p99s and then fail. Each run appends the name and the load to order.
func scripted(name string, order *[]string, p99s ...report.Figure) contender {
	return contender{&Curve{Protocol: name}, func(load int64) (Point, error) {
		if len(p99s) == 0 {
			return Point{}, errNoNetwork
		}
		*order = append(*order, fmt.Sprint(name, load))
		p := Point{Offered: load, P99: p99s[0]}
		p99s = p99s[1:]
		return p, nil
	}}
}

func TestSystemsAlternateUntilTheMedianRunIsOverloaded(t *testing.T) {
	var order []string
	a := scripted("a", &order, 500, 600, 9000, 700, 700, 700)
	b := scripted("b", &order, 9000, 9000, 500)
	cfg := Config{Loads: []int64{1, 2}, Runs: 3, Within: time.Second, EndsEarly: true}
	testkit.NoError(t, raiseLoad(cfg, []contender{a, b}, io.Discard))

	if got, want := strings.Join(order, " "), "a1 b1 b1 a1 a1 b1 a2 a2 a2"; got != want {
		t.Errorf("the runs are %s, want %s", got, want)
	}
}

func TestFinishedRunsSurviveAFailure(t *testing.T) {
	var order []string
	c := scripted("a", &order, 500, 700)
	err := raiseLoad(Config{Loads: []int64{1}, Runs: 3}, []contender{c}, io.Discard)
	if !errors.Is(err, errNoNetwork) || len(c.curve.Points) != 1 || c.curve.Points[0].P99 != 600 {
		t.Errorf("got %v and %+v, want the error and the median of two runs", err, c.curve.Points)
	}
}

func TestTableHasMediansInWhichAFailedRunRanksLast(t *testing.T) {
	var curve Curve
	curve.add(medianOf([]Point{
		{Offered: 5e6, Committed: 1e6, Payloads: 10, Failed: 8, Error: "full", P50: 900, P99: report.Figure(math.NaN())},
		{Offered: 5e6, Committed: 5e6, Payloads: 10, P50: 300, P99: 500, Carried: true},
		{Offered: 5e6, Committed: 4e6, Payloads: 10, P50: 400, P99: 800, Carried: true},
	}))
	var out strings.Builder
	testkit.NoError(t, (&Result{LinkRate: 10e6, Curves: []*Curve{&curve}}).Write(&out))

	for _, want := range []string{
		"carries 50.0 %", "0.40 s (0.30 s to 0.90 s)", "0.80 s (0.50 s to ", "peak throughput is 4.0 (1.0 to 5.0) Mbit/s", "8 of 30 payloads have failed, the last with: full",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no %q in\n%s", want, &out)
		}
	}
}
