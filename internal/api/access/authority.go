package access

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"grapevine/durable"
	"grapevine/internal/files/homefile"
	"grapevine/internal/text/auditlog"
	"grapevine/internal/text/pemfile"
	"grapevine/internal/text/textfile"
)

const (
	// PollInterval is the longest time until a new certificate is served, and until the streams of a revoked token end.
	PollInterval = 250 * time.Millisecond
	// maxWait is how long a request waits for another one that reads the files. A disk that hangs must not stop the API.
	maxWait = time.Second
	// RewriteTime is how long a file must stay the same until a credential that it lacks counts as revoked. Editors and shells empty a file
	// before they write it again.
	RewriteTime = time.Second
	// maxRewriteTime is how long a file that keeps changing can delay that.
	maxRewriteTime = 5 * time.Second
)

// securedText is the content of homefile.Secured.
const securedText = "This node has had API tokens. While this file exists, it authenticates its clients even if its token file is lost.\n"

// Authority keeps a node's policy and certificate up to date with their files. It is safe for concurrent use.
//
// A node authenticates its clients if its settings say so, or if its directory has ever had a token file. So neither the revocation of the
// last token nor the loss of the file opens the API.
type Authority struct {
	log      *slog.Logger // of the audit log
	onChange func(*Policy)
	policy   atomic.Pointer[Policy]
	keyPair  *keyPair // nil: no TLS

	turn                      chan struct{} // a semaphore that guards the following fields
	tokens, cas               watchedFile
	tokensRewrite, casRewrite rewrite
	named                     []Token // the tokens that are valid according to the log
	unmarked                  string  // the path of homefile.Secured, until it exists
	expectsTokens             bool    // a missing token file is a fault
}

// Open reads the files of a node with a directory, which may be "". Unreadable tokens and CAs are no error: see Policy.Err. It calls onChange
// with each policy after the first, one call at a time. Since client certificates expire, Run also calls it at each poll if there are CAs.
func Open(s Settings, dir string, log *slog.Logger, onChange func(*Policy)) (*Authority, error) {
	if err := s.Check(); err != nil {
		return nil, err
	}
	paths := s.In(dir)
	a := &Authority{
		log:      auditlog.Logger(log, auditlog.Change),
		onChange: func(*Policy) {},
		turn:     make(chan struct{}, 1),
		tokens:   watchedFile{path: paths.TokenFile, tracksInode: true},
		cas:      watchedFile{path: paths.ClientCAFile},
	}

	var err error
	if a.keyPair, err = openKeyPair(paths, log); err != nil {
		return nil, err
	}
	if dir != "" {
		mark := filepath.Join(dir, homefile.Secured)
		if _, err := os.Lstat(mark); errors.Is(err, fs.ErrNotExist) {
			a.unmarked = mark
		} else if err != nil {
			return nil, fmt.Errorf("finding out whether the API has had tokens: %w", err)
		}
	}
	first := &Policy{Secured: s.Secure() || dir != "" && a.unmarked == ""}
	first.Anonymous, _ = s.anonymous() // Check has returned the errors
	first.scopes, _ = s.clientScopes()
	a.expectsTokens = s.TokenFile != "" || dir != "" && a.unmarked == ""
	a.policy.Store(first)
	a.Refresh()
	a.onChange = onChange
	return a, nil
}

// exists reports whether a file exists, or may exist.
func exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// Preview returns what a node needs to answer probes before it has an Authority: its TLS configuration, or nil, and whether it authenticates.
func Preview(s Settings, dir string) (_ *tls.Config, secured bool, err error) {
	paths := s.In(dir)
	k, err := openKeyPair(paths, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, false, err
	}
	return k.config(), s.Secure() || dir != "" && (exists(paths.TokenFile) || exists(filepath.Join(dir, homefile.Secured))), nil
}

// TLS returns the server's TLS configuration, or nil if it has no certificate.
func (a *Authority) TLS() *tls.Config {
	config := a.keyPair.config()
	if a.cas.path != "" {
		config.ClientAuth = tls.RequestClientCert
	}
	return config
}

// Certifies reports whether the server has a certificate for a host name.
func (a *Authority) Certifies(host string) bool {
	return a.keyPair != nil && a.keyPair.current.Load().Leaf.VerifyHostname(host) == nil
}

// Expiry returns the end of the server's certificate, or the zero time if it has none.
func (a *Authority) Expiry() time.Time {
	if a.keyPair == nil {
		return time.Time{}
	}
	return a.keyPair.current.Load().Leaf.NotAfter
}

// Last returns the policy without looking at the files. While Run runs, it is at most PollInterval old.
func (a *Authority) Last() *Policy { return a.policy.Load() }

// Refresh returns the policy that the files have now.
func (a *Authority) Refresh() *Policy { return a.refresh(false) }

// refresh is Refresh. If announce is set, it calls onChange also for the same policy.
func (a *Authority) refresh(announce bool) *Policy {
	select {
	case a.turn <- struct{}{}:
	case <-time.After(maxWait):
		return a.Last()
	}
	defer func() { <-a.turn }()
	isFirst, p := !a.tokens.polled && !a.cas.polled, *a.Last()
	tokensChanged, casChanged := a.tokens.poll(), a.cas.poll()
	now := time.Now() // after the files were read, which may have taken long
	if tokensChanged = tokensChanged && a.loadTokens(&p); tokensChanged {
		// The "peer token" commands replace the file atomically, so their changes need no grace period.
		a.tokensRewrite.noteChange(now, !isFirst && (p.tokensErr != nil || a.tokens.inPlace))
	}
	if casChanged {
		a.loadCAs(&p)
		a.casRewrite.noteChange(now, !isFirst)
	}
	p.tokensChanging, p.casChanging = a.tokensRewrite.lasts(now), a.casRewrite.lasts(now)
	tokensChanged = tokensChanged || p.tokensChanging != a.Last().tokensChanging
	casChanged = casChanged || p.casChanging != a.Last().casChanging
	if !tokensChanged && !casChanged {
		if announce {
			a.onChange(a.Last())
		}
		return a.Last()
	}
	if tokensChanged && p.tokensErr == nil {
		a.nameTokens(&p, isFirst)
	}
	if tokensChanged && !p.tokensChanging {
		a.logTokens(&p)
	}
	if casChanged && !p.casChanging {
		a.logCAs(&p)
	}
	a.policy.Store(&p)
	a.onChange(&p)
	a.mark()
	return &p
}

// loadTokens reports whether the node has tokens, or should have.
func (a *Authority) loadTokens(p *Policy) bool {
	if _, err := os.Lstat(a.tokens.path); err != nil && a.tokens.err != nil && !a.expectsTokens { // an error of the disk does not turn authentication on
		return false
	}
	a.expectsTokens, p.Secured, p.tokens, p.tokensErr = true, true, nil, a.tokens.err
	switch {
	case errors.Is(p.tokensErr, fs.ErrNotExist):
		p.tokensErr = fmt.Errorf("token file %s is missing: put it back, or run peer token create", a.tokens.path)
	case p.tokensErr == nil:
		p.tokens, p.tokensErr = parseTokens(a.tokens.path, a.tokens.content)
	}
	return true
}

// nameTokens logs each token that has come or gone, or at the start each one that is there. A new token is valid at once, while a missing one
// counts as revoked only when its file has stopped changing.
func (a *Authority) nameTokens(p *Policy, isFirst bool) {
	if !p.tokensChanging {
		removed := missingIn(p.tokens, a.named)
		for _, t := range removed {
			a.log.Info("api token removed", "name", t.Name, "scope", t.Scope.String())
		}
		a.named = missingIn(removed, a.named)
	}

	message := "api token added"
	if isFirst {
		message = "api token found"
	}
	for _, t := range missingIn(a.named, p.tokens) {
		a.log.Info(message, "name", t.Name, "scope", t.Scope.String())
		a.named = append(a.named, t)
	}
}

// missingIn returns those candidates that a list does not have with the same name, scope and secret.
func missingIn(list, candidates []Token) (missing []Token) {
	essence := func(t Token) Token { return Token{Name: t.Name, Scope: t.Scope, hash: t.hash} }
	listed := map[Token]bool{}
	for _, t := range list {
		listed[essence(t)] = true
	}

	for _, t := range candidates {
		if !listed[essence(t)] {
			missing = append(missing, t)
		}
	}
	return missing
}

func (a *Authority) logTokens(p *Policy) {
	if p.tokensErr != nil {
		a.log.Warn("cannot read the API's tokens: every token is refused", "err", p.tokensErr)
		return
	}
	a.log.Info("api tokens loaded", "file", a.tokens.path, "tokens", len(p.tokens), "anonymous", p.Anonymous.String())
}

// loadCAs uses the certificates that can be read. A file with only comments lists no client.
func (a *Authority) loadCAs(p *Policy) {
	certs, err := pemfile.Certificates(a.cas.content)
	p.cas, p.casErr, p.casPartErr, p.selfSigned, p.verified = pemfile.Pool(certs), a.cas.err, nil, selfSignedNames(certs), new(verifiedCache)
	switch {
	case err == nil || textfile.IsBlank(a.cas.content):
	case len(certs) == 0:
		p.casErr = fmt.Errorf("api_client_ca %s: %w", a.cas.path, err)
	default:
		p.casPartErr = fmt.Errorf("api_client_ca %s: %w", a.cas.path, err)
	}
}

func (a *Authority) logCAs(p *Policy) {
	switch {
	case p.casErr != nil:
		a.log.Warn("cannot read the API's client CAs: every client certificate is refused", "err", p.casErr)
	case p.casPartErr != nil:
		a.log.Warn("cannot read a part of the API's client CAs: that part is ignored", "err", p.casPartErr)
	default:
		a.log.Info("api client CAs loaded", "file", a.cas.path)
	}
}

// mark records in the node's directory that it has had tokens. After a failure, the next change or start tries again.
func (a *Authority) mark() {
	if a.unmarked == "" || a.tokens.err != nil {
		return
	}
	if err := durable.Replace(a.unmarked, []byte(securedText), 0o644); err != nil {
		a.log.Warn("cannot record that the API has tokens: if the token file is lost, the next start opens the API", "err", err)
		return
	}
	a.unmarked = ""
}

// Run polls the files until ctx is done. It returns at once if there are none.
func (a *Authority) Run(ctx context.Context) {
	if a.tokens.path == "" && a.keyPair == nil {
		return
	}
	ticker := time.NewTicker(PollInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			a.release()
			return
		case now := <-ticker.C:
			a.refresh(a.cas.path != "")
			if a.keyPair != nil {
				a.keyPair.refresh(now)
			}
		}
	}
}

// release closes the token file, unless a request is reading it. Then the garbage collector closes it.
func (a *Authority) release() {
	select {
	case a.turn <- struct{}{}:
		a.tokens.close()
		<-a.turn
	default:
	}
}
