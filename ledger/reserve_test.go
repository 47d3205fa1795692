package ledger

import (
	"os"
	"path/filepath"
	"testing"

	"grapevine/internal/test/testkit"
)

func TestSpaceIsReservedInTheNewestLogs(t *testing.T) {
	dir := t.TempDir()
	var reserved reservations
	step := func(created, deleted []string, wantValueLog, wantWAL string) {
		t.Helper()
		for _, name := range created {
			testkit.NoError(t, os.WriteFile(filepath.Join(dir, name), make([]byte, 100), 0o600))
		}
		for _, name := range deleted {
			testkit.NoError(t, os.Remove(filepath.Join(dir, name)))
		}

		testkit.NoError(t, reserved.reserveSpace(dir, nil, true))
		if valueLog, wal := filepath.Base(reserved[0].name), filepath.Base(reserved[1].name); valueLog != wantValueLog || wal != wantWAL {
			t.Errorf("space is reserved in %s and %s, want %s and %s", valueLog, wal, wantValueLog, wantWAL)
		}
	}

	step([]string{"000009.vlog", "00001.mem"}, nil, "000009.vlog", "00001.mem")
	step([]string{"000001.sst"}, nil, "000009.vlog", "00001.mem")
	step([]string{"000010.vlog", "00002.mem"}, nil, "000010.vlog", "00002.mem")
	step([]string{"00004.mem"}, []string{"00001.mem", "00002.mem"}, "000010.vlog", "00004.mem")
}
