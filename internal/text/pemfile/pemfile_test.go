package pemfile

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"strings"
	"testing"

	"grapevine/internal/test/testkit"
)

func text(label string, der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: label, Bytes: der}))
}

// newPair returns a certificate in DER and its key in PEM.
func newPair(name string) (der []byte, key string) {
	public, private, _ := ed25519.GenerateKey(nil)
	template := &x509.Certificate{Subject: pkix.Name{CommonName: name}}
	return testkit.Must(x509.CreateCertificate(rand.Reader, template, template, public, private)), text("PRIVATE KEY", testkit.Must(x509.MarshalPKCS8PrivateKey(private)))
}

var (
	derA, keyA = newPair("a")
	derB, keyB = newPair("b")
	a, b       = text("CERTIFICATE", derA), text("CERTIFICATE", derB)
)

func prefixed(prefix, text string) string {
	return prefix + strings.ReplaceAll(strings.TrimSpace(text), "\n", "\n"+prefix) + "\n"
}

func TestCertificatesAsPeopleSaveThem(t *testing.T) {
	for name, c := range map[string]struct{ file, names, problem string }{
		"byte order marks":  {"\uFEFF" + a + "\uFEFF" + b, "ab", ""},
		"CRLF":              {strings.ReplaceAll(a+b, "\n", "\r\n"), "ab", ""},
		"CR":                {strings.ReplaceAll(a+b, "\n", "\r"), "ab", ""},
		"blank lines":       {strings.ReplaceAll(a+b, "\n", " \n\n"), "ab", ""},
		"in one line":       {strings.ReplaceAll(a+b, "\n", " "), "ab", ""},
		"no line end":       {strings.TrimSpace(a) + "\uFEFF" + strings.TrimSpace(b), "ab", ""},
		"quoted, indented":  {prefixed("> ", a) + prefixed("\t", b), "ab", ""},
		"set aside":         {prefixed("  ", a) + b, "b", "line 1 is indented"},
		"text and a key":    {"# Zo\xEB\nsubject=Zo\xEB\n" + a + keyA + b + "Regards\n", "ab", ""},
		"commented out":     {prefixed("# ", a) + b, "b", ""},
		"BEGIN commented":   {"#" + a + b, "b", "line 2 is a part of a PEM block"},
		"text before BEGIN": {"revoked " + a + b, "b", "line 1 has other text"},
		"cut off":           {"\n" + a[:100] + "\n" + b, "b", "line 2 is cut off"},
		"only the end":      {"\n" + a[len(a)-40:] + b, "b", "line 3 ends a PEM block"},
		"not Base64":        {strings.Replace(a, "\n", "\n!", 1) + b, "b", "line 1 is damaged"},
		"no certificate":    {text("CERTIFICATE", derA[:50]) + b, "b", "line 1 is damaged or not supported"},
		"a request":         {text("CERTIFICATE REQUEST", derA) + b, "b", "CERTIFICATE REQUEST"},
		"a revocation list": {text("X509 CRL", derA) + b, "b", "line 1 revokes nothing"},
		"DER appended":      {b + string(derA), "b", "is binary, such as DER"},
		"DER":               {string(derA), "", "DER, not PEM"},
		"PKCS #12":          {"\x30\x03\x02\x01\x03", "", "PKCS #12"},
		"PKCS #7":           {text("PKCS7", derA), "", "PKCS #7"},
		"UTF-16":            {"\xFF\xFE-\x00", "", "UTF-16"},
		"only a key":        {keyA, "", "no certificate"},
	} {
		certs, err := Certificates([]byte(c.file))
		names := ""
		for _, cert := range certs {
			names += cert.Subject.CommonName
		}
		if names != c.names || (err != nil) != (c.problem != "") || err != nil && !strings.Contains(err.Error(), c.problem) {
			t.Errorf("%s: got %q, %v, want %q, %q", name, names, err, c.names, c.problem)
		}
	}
}

func TestKeyPairNamesTheCause(t *testing.T) {
	negative := bytes.Clone(derB) // crypto/x509 refuses it, and clients with OpenSSL need it
	negative[bytes.Index(negative, []byte("\xA0\x03\x02\x01\x02\x02"))+7] = 0x80
	traditional := pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Headers: map[string]string{"Proc-Type": "4,ENCRYPTED", "DEK-Info": "AES-256-CBC,00"}, Bytes: derA})
	for name, c := range map[string]struct {
		certs, key string
		length     int
		problem    string
	}{
		"byte order marks": {"\uFEFF" + a + "\uFEFF" + b, "\uFEFF" + keyA, 2, ""},
		"one file":         {keyA + a, keyA + a, 1, ""},
		"damaged issuer":   {a + b[:100], keyA, 1, "cut off"},
		"old pair aside":   {prefixed("  ", b) + a, prefixed("> ", keyB) + keyA, 1, "wrong order"},
		"indented holder":  {prefixed("  ", a) + b, prefixed("  ", keyA), 2, ""},
		"negative serial":  {a + text("CERTIFICATE", negative), keyA, 2, ""},
		"line lost":        {a + text("CERTIFICATE", derB[:96]), keyA, 1, "damaged"},
		"damaged holder":   {a[:100] + "\n" + b, keyA, 0, "cut off"},
		"reversed":         {b + a, keyA, 0, "wrong order"},
		"another key":      {a, keyB, 0, "does not match"},
		"PKCS #8 locked":   {a, text("ENCRYPTED PRIVATE KEY", derA), 0, "passphrase"},
		"locked":           {a, string(traditional), 0, "passphrase"},
		"no key":           {a, a, 0, "no private key"},
	} {
		pair, err := KeyPair([]byte(c.certs), []byte(c.key))
		if (pair == nil) != (c.length == 0) || pair != nil && len(pair.Certificate) != c.length || (err != nil) != (c.problem != "") || err != nil && !strings.Contains(err.Error(), c.problem) {
			t.Errorf("%s: got a pair: %t, %v, want %d certificates, %q", name, pair != nil, err, c.length, c.problem)
		}
	}
}
