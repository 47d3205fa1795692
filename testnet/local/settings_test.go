package local

import "testing"

func TestFlagsOfAnOlderReleaseCanBeRepeatedWithOtherLogs(t *testing.T) {
	made := Config{Settings: map[string]string{"log_level": "warn", "keep": "1953125KiB", "seed": "1"}}
	n := &Network{Definition: made.definition()}

	for seed, want := range map[string]bool{"1": true, "2": false} {
		again := Config{Settings: map[string]string{"log_level": "debug", "log_gossip": "true", "keep": "2GB", "seed": seed}}
		if got := n.isDefinedBy(again); got != want {
			t.Errorf("with the seed %s: %v, want %v", seed, got, want)
		}
	}
}
