package proof

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"grapevine/block"
	"grapevine/genesis"
)

// The fields in which the API returns proofs.
const (
	txField     = "proof"
	resultField = "result_proof"
)

var (
	objectStart = regexp.MustCompile(`^\x{FEFF}?\s*\{\s*["}]`)
	proofField  = regexp.MustCompile(`(?i)"(result_?)?proof"\s*:`)

	errSeveralProofs = errors.New("it has several proofs: put each into a file of its own")
)

// isAnswer reports whether a program could read a text as JSON. Marks do not count in such a text: they would let the
// fields around them pass unchecked.
func isAnswer(text []byte) bool { return objectStart.Match(text) || json.Valid(text) }

// field is a member of a JSON object.
type field struct {
	name  string // with that of the enclosing object, as in "tx.id"
	value json.RawMessage
}

// is reports whether some decoder would take the field for the one with a name. Those of Go ignore the case, and those of
// protobuf also accept camelCase.
func (f field) is(name string) bool {
	return strings.EqualFold(strings.ReplaceAll(f.name, "_", ""), strings.ReplaceAll(name, "_", ""))
}

// text returns the value for a comparison. A number may be in quotes, as protobuf writes it, and a list in any order.
func (f field) text() string {
	var text string
	if json.Unmarshal(f.value, &text) == nil {
		return text
	}
	var list []string
	if json.Unmarshal(f.value, &list) == nil {
		return listText(list)
	}
	return string(f.value)
}

func listText(list []string) string { return fmt.Sprintf("%q", slices.Sorted(slices.Values(list))) }

// readFields returns the fields of a JSON object, and those in its "tx" and "result". It keeps all fields of one name, since
// decoders differ in which of them counts. Other values than objects have no fields.
func readFields(prefix string, value []byte) (fields []field, _ error) {
	in := json.NewDecoder(bytes.NewReader(value))
	if start, err := in.Token(); start != json.Delim('{') {
		return nil, err
	}

	for in.More() {
		name, err := in.Token()
		if err != nil {
			return nil, err
		}
		f := field{name: fmt.Sprint(prefix, name)}
		if err := in.Decode(&f.value); err != nil {
			return nil, err
		}
		fields = append(fields, f)

		if f.is("tx") || f.is("result") {
			inner, err := readFields(f.name+".", f.value)
			if err != nil {
				return nil, err
			}
			fields = append(fields, inner...)
		}
	}
	return fields, nil
}

// parseAnswer decodes the proof in the field with a name, and compares the other fields with it.
func parseAnswer[P any](text []byte, name string, decode func([]byte) (*P, error), factsOf func(*P) facts) (*P, error) {
	if !json.Valid(text) {
		return nil, errors.New("it has no complete proof, since it is not one value of JSON: get the API's answer again")
	}
	fields, err := readFields("", text)
	if err != nil {
		return nil, err
	}

	proofs := slices.DeleteFunc(slices.Clone(fields), func(f field) bool { return !f.is(txField) && !f.is(resultField) })
	if len(proofs) > 1 {
		return nil, errSeveralProofs
	}
	if len(proofs) == 0 || !proofs[0].is(name) {
		return nil, fmt.Errorf("it has no complete proof, which an answer of the API has in the field %q", name)
	}
	p, err := parseBase64([]byte(proofs[0].text()), decode)
	if err != nil {
		return nil, err
	}

	proven := factsOf(p)
	for _, f := range fields {
		if err := proven.check(f); err != nil {
			return nil, fmt.Errorf("%w: do not use this file, and ask another peer", err)
		}
	}
	return p, nil
}

// facts has what a proof shows, by the names that the API and peer proof verify use.
type facts map[string]string

// outcomeFields need a result proof. A peer could otherwise pass off any transaction's proof as a block's certificate.
var outcomeFields = []string{"app_hash", "results_root", "digest", "rules", "signers", "result.code", "result.data"}

// txFields need a proof with a transaction.
var txFields = []string{"index", "tx.id", "tx.kind", "tx.sender", "tx.nonce_text", "tx.payload", "result.code", "result.data"}

// check returns an error if a field contradicts the facts. Unknown fields pass, since later releases may add some.
func (proven facts) check(f field) error {
	for name, want := range proven {
		if !f.is(name) {
			continue
		}
		if f.text() != want {
			return fmt.Errorf("its field %.40q contradicts the proof: it has %.300q, and the proof %.300q", f.name, f.text(), want)
		}
		return nil
	}

	if _, hasTx := proven["tx.id"]; !hasTx && slices.ContainsFunc(txFields, f.is) {
		return fmt.Errorf("its field %.40q is about a transaction, and the proof has none", f.name)
	}
	if slices.ContainsFunc(outcomeFields, f.is) {
		return fmt.Errorf("its field %.40q needs a result proof, and it has the proof of a transaction", f.name)
	}
	return nil
}

func blockFacts(h block.Header) facts {
	return facts{
		"genesis_id": h.Genesis.String(), "height": fmt.Sprint(h.Height), "block_id": h.ID().String(),
		"time": time.Unix(0, h.TimeNano).UTC().Format(time.RFC3339Nano),
	}
}

func (proven facts) addTx(t *block.Tx, index uint32) {
	proven["index"] = fmt.Sprint(index)
	proven["tx.id"] = t.ID().String()
	proven["tx.kind"] = fmt.Sprint(uint8(t.Kind))
	proven["tx.nonce_text"] = fmt.Sprint(t.Nonce)
	proven["tx.sender"] = t.Sender.String()
	proven["tx.payload"] = base64.StdEncoding.EncodeToString(t.Payload)
}

func (p *Proof) facts() facts {
	proven := blockFacts(*p.Block())
	proven.addTx(p.Tx, p.Index)
	return proven
}

func (p *Result) facts() facts {
	var signers []string
	for key := range p.Signatures {
		signers = append(signers, genesis.PeerID(key))
	}

	proven := blockFacts(p.Header)
	proven["app_hash"] = hex.EncodeToString(p.StateHash)
	proven["results_root"] = p.ResultsRoot.String()
	proven["digest"] = p.Digest().String()
	proven["rules"] = fmt.Sprint(p.Rules())
	proven["signers"] = listText(signers)

	if p.Tx != nil {
		proven.addTx(p.Tx, p.Index)
		proven["result.code"] = fmt.Sprint(p.Code)
		proven["result.data"] = base64.StdEncoding.EncodeToString(p.Data)
	}
	return proven
}
