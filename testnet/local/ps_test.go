package local

import (
	"os"
	"os/exec"
	"testing"
)

func TestProcessIsTheSameInEveryTimeZone(t *testing.T) {
	if _, err := exec.LookPath("ps"); err != nil {
		t.Skip(err)
	}

	seen := map[Process]bool{}
	for _, zone := range []string{"CET-1", "NPT-5:45"} {
		t.Setenv("TZ", zone)
		p, err := fromPS(os.Getpid())
		if err != nil || p.PID == 0 {
			t.Fatalf("this process is %v, %v", p, err)
		}
		seen[p] = true
	}
	if len(seen) != 1 {
		t.Errorf("this process has several identities: %v", seen)
	}
}

func TestStartTimesOfEarlierReleasesAreRecognized(t *testing.T) {
	for stored, want := range map[string]bool{
		"Thu Dec  3 22:10:07 2026":     true,
		"Fri Dec  4 03:55:07 2026":     true,
		"Do  3 Dez 23:10:07 2026":      true,
		"金 12/ 4 07:10:07 2026":        true,
		"Thu 03 Dec 2026 05:10:07 PM":  true,
		"Thu Dec  3 22:10:08 2026":     false,
		"Thu Dec  3 22:11:07 2026":     false,
		"Tue Dec  1 22:10:07 2026":     false,
		"Thu Dec  3 23:10:07 2026 UTC": false,
		"":                             false,
	} {
		if got := isLocalFormOf(stored, "Thu Dec  3 22:10:07 2026 UTC"); got != want {
			t.Errorf("%q is recognized: %v", stored, got)
		}
	}
}
