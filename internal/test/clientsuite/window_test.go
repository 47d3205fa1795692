package clientsuite

import (
	"os/exec"
	"testing"
)

// Each program fills a window whose patience is over at once, and lets a second call wait. Then the first call is cancelled.
// Package failover has this test for Go.
const (
	cancelInJavaScript = `
import { Slot, Window } from "./js/window.js";
const window = new Window(0), first = new Slot([16 << 20]);
await window.enter(first);
const waiting = window.enter(new Slot([1]));
window.leave(first);
await waiting;`

	cancelInPython = `
import sys
sys.path.insert(0, "python")
from grapevine._window import Slot, Window
window, first, second = Window(0), Slot([16 << 20]), Slot([1])
window.enter(first, 0)
window.enter(second, 0)
assert not second.has_room
window.leave(first)
assert second.has_room`
)

func TestCancelledCallEndsNoOther(t *testing.T) {
	for _, command := range [][]string{
		{"node", "--input-type=module", "--eval", cancelInJavaScript},
		{"python3", "-B", "-c", cancelInPython},
	} {
		t.Run(command[0], func(t *testing.T) {
			if _, err := exec.LookPath(command[0]); err != nil {
				t.Skip(err)
			}
			program := exec.CommandContext(t.Context(), command[0], command[1:]...)
			program.Dir = "../../../clients"
			if out, err := program.CombinedOutput(); err != nil {
				t.Errorf("%v:\n%s", err, out)
			}
		})
	}
}
