package main

import (
	"fmt"
	"slices"

	"grapevine/api"
	"grapevine/internal/client/failover"
	"grapevine/internal/text/errkind"
	"grapevine/testnet/traffic"
)

// isGivenUp reports whether a transaction was still unsent, or refused temporarily, when the retries ended.
func isGivenUp(v failover.Verdict) bool { return v.TxVerdict == nil || v.Retry }

// resumeIndex returns the index from which on a batch can be signed again. It lies after all that a node may have taken.
func resumeIndex(verdicts []failover.Verdict) int {
	resume := len(verdicts)
	for i, v := range slices.Backward(verdicts) {
		isTaken := v.TxVerdict != nil && v.Status != api.StatusRefused
		if isTaken || v.InDoubt {
			break
		}
		if isGivenUp(v) {
			resume = i
		}
	}
	return resume
}

// giveUp returns the message of a submission that a busy node has ended before some lines.
func (s submission) giveUp(rest []traffic.Line) string {
	advice := ""
	if len(rest) > 0 && rest[0].Number > 0 {
		advice = fmt.Sprintf(": continue at line %d", rest[0].Number)
		if rest[0].File != "" {
			advice += " of " + rest[0].File
		}
	}
	return fmt.Sprintf("no node has taken a transaction for %s (--timeout)%s", *s.timeout, advice)
}

// withGivingUp adds to a batch's error, which keeps its exit code, that the command has given up.
func (r *submitResult) withGivingUp(err error) error {
	switch {
	case r.gaveUp == "":
		return err
	case err != nil:
		return fmt.Errorf("%w\n%s", err, r.gaveUp)
	}
	return errkind.Refusedf("%s", r.gaveUp)
}
