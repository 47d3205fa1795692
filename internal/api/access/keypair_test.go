package access

import (
	"crypto/x509"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// served is a server's pair of files in virtual time.
type served struct {
	*keyPair
	t   *testing.T
	s   Settings
	log strings.Builder
}

const day = 24 * time.Hour

func newServed(t *testing.T, days int) (*served, *x509.Certificate) {
	s := &served{t: t, s: Settings{CertFile: "crt", KeyFile: "key"}.In(t.TempDir())}
	first := s.write(days)
	var err error
	s.keyPair, err = openKeyPair(s.s, slog.New(slog.NewTextHandler(&s.log, nil)))
	must(t, err)
	return s, first
}

func (s *served) write(days int) *x509.Certificate {
	c, err := CreateCertificate(s.s.CertFile, s.s.KeyFile, Subject{Name: "a", Hosts: []string{"a"}, Days: days})
	must(s.t, err)
	return c
}

// want checks the certificate at a time, and that the log has a text as often as given.
func (s *served) want(now time.Time, c *x509.Certificate, text string, times int) {
	s.t.Helper()
	if s.refresh(now); !s.current.Load().Leaf.Equal(c) || strings.Count(s.log.String(), text) != times {
		s.t.Fatalf("the certificate ends at %v, want %v and %d times %q in\n%s", s.current.Load().Leaf.NotAfter, c.NotAfter, times, text, &s.log)
	}
}

func TestCertificateOutsideItsDatesReplacesNoValidOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, first := newServed(t, 100)
		now := time.Now().Add(2 * day)
		s.write(1)
		s.want(now, first, "WARN", 0)
		s.want(now.Add(replacementTime), first, "has expired at", 1)

		time.Sleep(5 * day)
		later := s.write(100)
		s.want(now, first, "WARN", 1)
		s.want(now.Add(replacementTime), first, "valid only from", 1)
		s.want(later.NotBefore, later, "WARN", 2)
	})
}

func TestExpiryIsAnnounced(t *testing.T) {
	for days, notice := range map[int]time.Duration{DefaultDays: maxNotice, 90: 18 * day} {
		s, c := newServed(t, days)
		s.want(c.NotAfter.Add(-notice), c, "WARN", 0)
		s.want(c.NotAfter.Add(time.Second-notice), c, "expires soon", 1)
		s.want(c.NotAfter, c, "WARN", 1)
	}
}
