package access

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"
)

// The client still presents the intermediate itself, and would match the wildcard.
func TestRemovedIssuerGivesNoHigherScope(t *testing.T) {
	keys := issuers{}
	root := keys.issue(t, "our CA", nil)
	partners := keys.issue(t, "partner CA", root)
	chain := []*x509.Certificate{keys.issue(t, "auditor", partners), partners}
	scopes := []string{"partner CA/auditor=read", "*=submit"}
	before, err := policyOf(t, scopes, root, partners).Identify(time.Now(), "", chain)
	must(t, err)
	if after, _ := policyOf(t, scopes, root).Identify(time.Now(), "", chain); after.Scope != None {
		t.Errorf("the client was %v, and is %v after the removal of its issuer", before, after)
	}
}

// A client whose certificate is in a damaged file is either accepted, or the log says why not.
func TestDamagedCAFileIsReported(t *testing.T) {
	keys := issuers{}
	text := func(name string) []byte {
		return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: keys.issue(t, name, nil).Raw})
	}
	first, second, third := text("admin"), text("billing"), text("shop")
	for name, file := range map[string][]byte{
		"half written":                    bytes.Join([][]byte{first, second[:len(second)/2]}, nil),
		"appended after no final newline": bytes.Join([][]byte{first, bytes.TrimSpace(second), third}, nil),
	} {
		s := Settings{CertFile: "crt", KeyFile: "key", ClientCAFile: "cas", ClientScopes: []string{"billing=submit"}}.In(t.TempDir())
		s.TokenFile = ""
		_, err := CreateCertificate(s.CertFile, s.KeyFile, Subject{Name: "a", Days: 1})
		must(t, err)
		must(t, os.WriteFile(s.ClientCAFile, file, 0o600))
		var log strings.Builder
		a, err := Open(s, "", slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn})), nil)
		must(t, err)
		b, _ := pem.Decode(second)
		billing, err := x509.ParseCertificate(b.Bytes)
		must(t, err)
		if _, err := a.Last().Identify(time.Now(), "", []*x509.Certificate{billing}); err != nil && a.Last().Err() == nil && log.Len() == 0 {
			t.Errorf("%s: no warning, the node is ready, and a client in the file gets: %v", name, err)
		}
	}
}

func TestExpiredClientIsToldToRenew(t *testing.T) {
	c := issuers{}.issue(t, "billing", nil)
	if _, err := policyOf(t, []string{"*=read"}, c).Identify(c.NotAfter.Add(time.Second), "", []*x509.Certificate{c}); err == nil || !strings.Contains(err.Error(), "renew it") {
		t.Errorf("got %v", err)
	}
}
