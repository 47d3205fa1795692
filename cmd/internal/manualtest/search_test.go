package manualtest

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// questions are what operators and builders type, each with the section that answers it.
var questions = []struct{ words, section string }{
	{"rotate key", "docs/operations.md#rotating-keys"},
	{"quorum lost", "docs/emergencies.md#lost-quorum"},
	{"disk full", "docs/emergencies.md#disk-full"},
	{"backup", "docs/operations.md#backups"},
	{"restore backup", "docs/emergencies.md#restoring"},
	{"disaster recovery", "docs/emergencies.md#lost-quorum"},
	{"stolen key", "docs/emergencies.md#a-network-that-has-halted"},
	{"corruption", "docs/emergencies.md#a-damaged-ledger"},
	{"firewall port", "docs/network.md#1-open-the-firewalls"},
	{"rolling upgrade", "docs/operations.md#upgrading"},
	{"add peer", "docs/operations.md#adding-and-removing-peers"},
	{"high availability", "docs/operations.md#several-orderers"},
	{"Prometheus alerts", "docs/operations.md#monitoring"},
	{"prune", "docs/operations.md#pruning"},
	{"systemd", "docs/install.md#the-debian-package-and-systemd"},
	{"migrate Raft", "docs/raft.md#switching-to-bft"},
	{"equivocation", "docs/proofs.md#equivocations"},
	{"TLS", "docs/access.md#securing-a-peer-with-tls"},
	{"revoke token", "docs/access.md#tokens"},
	{"exactly once", "docs/clients.md#writing-exactly-once"},
}

// firstResults is how many results a reader looks at.
const firstResults = 3

// search returns the sections that contain all words, in any case and with a common ending. Those with more of the words in their heading come
// first, and then those with more occurrences.
func search(sections []section, words string) (found []string) {
	var patterns []*regexp.Regexp
	for _, word := range strings.Fields(words) {
		patterns = append(patterns, regexp.MustCompile(`(?i)\b`+regexp.QuoteMeta(word)+`(s|d|ed|ing)?\b`))
	}
	scores := map[string]int{}
	for _, s := range sections {
		score, all := 0, true
		for _, word := range patterns {
			count := len(word.FindAllString(s.text, -1))
			all = all && count > 0
			score += count + 1000*len(word.FindAllString(s.anchor, 1))
		}
		if all {
			found, scores[s.name()] = append(found, s.name()), score
		}
	}
	slices.SortStableFunc(found, func(a, b string) int { return scores[b] - scores[a] })
	return found
}

func TestQuestionsFindTheirSections(t *testing.T) {
	sections := readManual(t)
	for _, q := range questions {
		if found := search(sections, q.words); !slices.Contains(found[:min(firstResults, len(found))], q.section) {
			t.Errorf("a search for %q finds %q, want %s among the first %d: use these words there", q.words, found, q.section, firstResults)
		}
	}
}
