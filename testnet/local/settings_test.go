package local

import "testing"

func TestFlagsOfAnOlderReleaseCanBeRepeatedWithOtherLogs(t *testing.T) {
	made := Config{Settings: map[string]string{"log_level": "warn", "seed": "1"}}
	n := &Network{Definition: made.definition()}

	for seed, want := range map[string]bool{"1": true, "2": false} {
		again := Config{Settings: map[string]string{"log_level": "debug", "log_gossip": "true", "seed": seed}}
		if got := n.isDefinedBy(again); got != want {
			t.Errorf("with the seed %s: %v, want %v", seed, got, want)
		}
	}
}
