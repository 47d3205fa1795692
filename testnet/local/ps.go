package local

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"
)

// utcSuffix ends the start times of fromPS. Releases up to 0.6.0 have stored them without it, in the caller's time zone and locale.
const utcSuffix = " UTC"

// fromPS runs ps, on systems without /proc.
func fromPS(pid int) (Process, error) {
	cmd := exec.Command("ps", "-o", "state=,lstart=", "-p", strconv.Itoa(pid))
	cmd.Env = append(os.Environ(), "TZ=UTC0", "LC_ALL=C")
	out, err := cmd.Output()

	state, started, _ := strings.Cut(strings.TrimSpace(string(out)), " ")
	if errors.As(err, new(*exec.ExitError)) || strings.HasPrefix(state, "Z") {
		return Process{}, nil
	}
	if err != nil {
		return Process{}, fmt.Errorf("looking at process %d: %w", pid, err)
	}
	return Process{pid, strings.TrimSpace(started) + utcSuffix}, nil
}

// isSuspendedByPS is Process.isSuspended on systems without /proc.
func isSuspendedByPS(pid int) bool {
	state, err := exec.Command("ps", "-o", "state=", "-p", strconv.Itoa(pid)).Output()
	return err == nil && strings.HasPrefix(strings.TrimSpace(string(state)), "T")
}

// The offsets of time zones from UTC.
const (
	minZoneOffset = -12 * time.Hour
	maxZoneOffset = 14 * time.Hour
	zoneStep      = 15 * time.Minute
)

// isLocalFormOf reports whether a start time of an earlier release is a start time of fromPS, in some time zone and locale.
func isLocalFormOf(stored, utc string) bool {
	started, err := time.Parse(time.ANSIC+utcSuffix, utc)
	if err != nil || strings.HasSuffix(stored, utcSuffix) {
		return false
	}

	var numbers []int
	for digits := range strings.FieldsFuncSeq(stored, func(r rune) bool { return r < '0' || r > '9' }) {
		number, _ := strconv.Atoi(digits)
		numbers = append(numbers, number)
	}

	for offset := minZoneOffset; offset <= maxZoneOffset; offset += zoneStep {
		if hasDayAndClock(numbers, started.Add(offset)) {
			return true
		}
	}
	return false
}

// hasDayAndClock compares the parts of a time that every locale writes as numbers. Some locales count only twelve hours.
func hasDayAndClock(numbers []int, t time.Time) bool {
	for i := range len(numbers) - 2 {
		isClock := numbers[i]%12 == t.Hour()%12 && numbers[i+1] == t.Minute() && numbers[i+2] == t.Second()
		date := slices.Concat(numbers[:i], numbers[i+3:])
		if isClock && slices.Contains(date, t.Day()) {
			return true
		}
	}
	return false
}
