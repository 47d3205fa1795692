package throughput

import (
	"context"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"grapevine/internal/test/testkit"
)

func TestSystemsAlternateAndGetMediansWithRanges(t *testing.T) {
	var order []string
	scripted := func(name string, committed ...int) contender {
		return contender{name, func(_ context.Context, dir string) (Row, error) {
			order = append(order, name)
			row := Row{Offered: 1000, Committed: committed[0], Took: time.Second, Memory: committed[0] << 20}
			committed = committed[1:]
			return row, os.Mkdir(dir, 0o755) // fails if the previous network is still there
		}}
	}
	contenders := []contender{scripted("a", 900, 200, 600), scripted("b", 300, 400, 300)}
	runs := testkit.Must(alternate(t.Context(), contenders, 3, t.TempDir(), io.Discard))
	if got, want := strings.Join(order, " "), "a b b a a b"; got != want {
		t.Errorf("the runs are %s, want %s", got, want)
	}

	var out strings.Builder
	testkit.NoError(t, writeSystems(&out, Options{}, runs))
	for _, want := range []string{"| a | 1000 | 600 (200 to 900) |", "| 300 (300 to 400) |\n", "within a pair: 2.00 (0.50 to 3.00)"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no %q in\n%s", want, &out)
		}
	}
}
