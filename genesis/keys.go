package genesis

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"
)

// fileKeys has the allowed keys of each object in the file, by the path of the object.
var fileKeys = map[string][]string{
	"": {
		"version", "chain_id", "ordering", "administrators", "admission", "writers", "coding", "limits",
		"app_genesis", "skipping", "idle_interval_ms", "max_block_gas", "min_block_interval_ms",
	},
	"ordering":       {"type", "orderer", "orderers", "threshold"},
	"administrators": {"keys", "threshold"},
	"admission":      {"type", "peers"},
	"limits":         {"max_tx_bytes", "max_body_bytes", "max_block_txs", "max_lifetime"},
}

// isList reports whether the value of the key with a path is a list. All lists contain strings.
func isList(path string) bool {
	return path == "admission.peers" || path == "administrators.keys" || path == "ordering.orderers" || path == "writers"
}

// explainJSONError adds the line or the key to an error of package encoding/json.
func explainJSONError(raw []byte, err error) error {
	var syntax *json.SyntaxError
	var mismatch *json.UnmarshalTypeError
	switch {
	case len(bytes.TrimSpace(raw)) == 0:
		return errors.New("the file is empty")
	case errors.As(err, &syntax) && errors.As(json.Unmarshal(raw, new(json.RawMessage)), &syntax): // Unmarshal returns the exact offset, but a Decoder only that of the token
		return fmt.Errorf("line %d: reading JSON: %w", 1+bytes.Count(raw[:max(syntax.Offset-1, 0)], []byte("\n")), syntax)
	case errors.As(err, &mismatch):
		want := "a whole number, without quotes"
		switch mismatch.Type.Kind() {
		case reflect.String:
			want = "text in quotes"
		case reflect.Slice:
			want = "a list"
		}
		return fmt.Errorf("key %q holds a %s: want %s", mismatch.Field, mismatch.Value, want)
	}
	return err
}

// checkKeys returns an error for unknown keys, duplicate keys, keys with other capitalization, nulls,
// misplaced objects and lists, and text after the object. Package encoding/json would accept them.
func checkKeys(raw []byte) error {
	d := json.NewDecoder(bytes.NewReader(raw))
	if err := checkValue(d, ""); err != nil {
		return err
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return errors.New("something follows the closing brace")
	}
	return nil
}

// checkValue checks the next value, whose path is given.
func checkValue(d *json.Decoder, path string) error {
	tok, err := d.Token()
	if err != nil {
		return fmt.Errorf("reading JSON: %w", err)
	}
	_, wantObject := fileKeys[path]
	switch tok {
	case json.Delim('{'):
		if !wantObject {
			return fmt.Errorf("key %q holds an object", path)
		}
		return checkObject(d, path)
	case json.Delim('['):
		if wantObject {
			return fmt.Errorf("%s is not an object", describePath(path))
		}
		if !isList(path) { // this also refuses lists within the list
			return fmt.Errorf("%s holds a list", describePath(path))
		}
		for d.More() {
			if err := checkValue(d, path+"[]"); err != nil {
				return err
			}
		}
		_, err := d.Token()
		return err
	case nil:
		return fmt.Errorf("key %q is null: give it a value or leave it out", path)
	}
	if wantObject {
		return fmt.Errorf("%s is not an object", describePath(path))
	}
	return nil
}

func checkObject(d *json.Decoder, path string) error {
	seen := map[string]bool{}
	for d.More() {
		tok, err := d.Token()
		if err != nil {
			return fmt.Errorf("reading JSON: %w", err)
		}
		key, _ := tok.(string)
		full := strings.TrimPrefix(path+"."+key, ".")
		if seen[key] {
			return fmt.Errorf("key %q is given twice", full)
		}
		seen[key] = true
		if err := checkKey(key, full, fileKeys[path]); err != nil {
			return err
		}
		if err := checkValue(d, full); err != nil {
			return err
		}
	}
	_, err := d.Token()
	return err
}

func checkKey(key, full string, known []string) error {
	for _, k := range known {
		if k == key {
			return nil
		}
		if strings.EqualFold(k, key) {
			return fmt.Errorf("key %q is spelled %q", full, k)
		}
	}
	return fmt.Errorf("unknown key %q: want one of %s", full, strings.Join(known, ", "))
}

func describePath(path string) string {
	if path == "" {
		return "the file"
	}
	return fmt.Sprintf("key %q", path)
}
