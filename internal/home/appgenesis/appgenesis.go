// Package appgenesis reads an application's genesis: a genesis file of CometBFT, also in the form that the Cosmos SDK writes.
//
// This package is for contributors.
//
// The network's genesis commits to the file's bytes, and each home has a copy. What Parse makes of the bytes decides the application's
// state, so it must never change for a file that it accepts.
package appgenesis

import (
	"bytes"
	"cmp"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"reflect"
	"strconv"
	"strings"
	"time"

	"grapevine/genesis"
	"grapevine/internal/files/homefile"
	"grapevine/internal/text/errkind"
	"grapevine/internal/text/textfile"
)

// File is the content of an application's genesis.
type File struct {
	Bytes      []byte
	Time       time.Time
	ChainID    string
	Params     Params
	Validators []Validator
	State      []byte // app_state, as it stands in the file
}

// Params are CometBFT's consensus parameters.
type Params struct {
	Block struct {
		MaxBytes Int `json:"max_bytes"`
		MaxGas   Int `json:"max_gas"`
	}
	Evidence struct {
		MaxAgeBlocks Int `json:"max_age_num_blocks"`
		MaxAge       Int `json:"max_age_duration"` // in nanoseconds
		MaxBytes     Int `json:"max_bytes"`
	}
	Validator struct {
		KeyTypes []string `json:"pub_key_types"`
	}
	Version   struct{ App Int }
	Authority struct{ Authority string } // since CometBFT v0.39
	// CometBFT v1 has moved the height from ABCI to Feature.
	ABCI, Feature struct {
		VoteExtensions Int `json:"vote_extensions_enable_height"`
	}
}

// defaultParams are CometBFT's for a file without any.
const defaultParams = `{"block": {"max_bytes": 22020096, "max_gas": -1}, "validator": {"pub_key_types": ["ed25519"]},
	"evidence": {"max_age_num_blocks": 100000, "max_age_duration": 172800000000000, "max_bytes": 1048576}}`

// Validator is a validator in the application's eyes. It has no part in ordering.
type Validator struct {
	Key struct {
		Type  string
		Value []byte
	} `json:"pub_key"`
	Power Int
}

const ed25519Type = "tendermint/PubKeyEd25519"

// Int is a number, which CometBFT writes in quotes, and the Cosmos SDK sometimes without.
type Int int64

// UnmarshalJSON implements json.Unmarshaler.
func (i *Int) UnmarshalJSON(text []byte) error {
	n, err := strconv.ParseInt(strings.Trim(string(text), `"`), 10, 64)
	if *i = Int(n); err != nil {
		return &json.UnmarshalTypeError{Value: fmt.Sprintf("%.40s", text), Type: reflect.TypeFor[Int]()} // package json adds the key
	}
	return nil
}

// Parse decodes a file, and refuses what Grapevine cannot offer.
func Parse(raw []byte) (*File, error) {
	var doc struct {
		Time          time.Time       `json:"genesis_time"`
		ChainID       string          `json:"chain_id"`
		InitialHeight Int             `json:"initial_height"`
		State         json.RawMessage `json:"app_state"`
		Params        *Params         `json:"consensus_params"`
		Validators    []Validator
		Consensus     struct { // the SDK's form of the last two
			Params     *Params
			Validators []Validator
		}
	}
	if err := json.Unmarshal(raw, &doc); err != nil {
		return nil, fmt.Errorf("want a genesis file of CometBFT or of the Cosmos SDK: %w", explain(raw, err))
	}
	if doc.ChainID == "" || doc.Time.IsZero() {
		return nil, explainIncomplete(raw)
	}
	if doc.InitialHeight != 0 && doc.InitialHeight != 1 {
		return nil, fmt.Errorf("initial_height is %d, and a chain of Grapevine begins at height 1: set it to 1; the Cosmos SDK exports such a state with --for-zero-height", doc.InitialHeight)
	}
	f := &File{Bytes: raw, Time: doc.Time, ChainID: doc.ChainID, State: doc.State, Validators: doc.Consensus.Validators}
	if len(f.Validators) == 0 {
		f.Validators = doc.Validators
	}
	if given := cmp.Or(doc.Consensus.Params, doc.Params); given != nil {
		f.Params = *given
	} else if err := json.Unmarshal([]byte(defaultParams), &f.Params); err != nil {
		return nil, err
	}
	if height := cmp.Or(f.Params.ABCI.VoteExtensions, f.Params.Feature.VoteExtensions); height != 0 {
		return nil, fmt.Errorf("vote_extensions_enable_height is %d, and Grapevine has no vote extensions: set it to 0 if the application works without them", height)
	}
	for i, v := range f.Validators {
		if v.Key.Type != ed25519Type || len(v.Key.Value) != ed25519.PublicKeySize {
			return nil, fmt.Errorf("validators[%d] has a key of type %q with %d bytes: want %s with %d", i, v.Key.Type, len(v.Key.Value), ed25519Type, ed25519.PublicKeySize)
		}
	}
	return f, nil
}

// explainIncomplete returns the error for a file without a usable chain_id or genesis_time.
func explainIncomplete(raw []byte) error {
	const want = "want a genesis file of CometBFT or of the Cosmos SDK, such as config/genesis.json in the application's home"
	const wrapped = "it is an answer of CometBFT's RPC, which wraps the genesis: extract it with jq %s"

	var doc struct {
		Time              *time.Time `json:"genesis_time"`
		Result            struct{ Genesis json.RawMessage }
		Genesis, Ordering json.RawMessage
	}
	_ = json.Unmarshal(raw, &doc) // a key with another type gives no hint

	switch {
	case doc.Result.Genesis != nil:
		return fmt.Errorf(wrapped, ".result.genesis")
	case doc.Genesis != nil:
		return fmt.Errorf(wrapped, ".genesis")
	case doc.Ordering != nil:
		return errors.New("it is the genesis of a Grapevine network, which belongs in --genesis: " + want)
	case doc.Time != nil && doc.Time.IsZero():
		return errors.New("genesis_time is 0001-01-01T00:00:00Z, which stands for no time: set a time in the past, such as 2024-01-02T03:04:05Z")
	}
	return errors.New("it lacks chain_id or genesis_time: " + want)
}

// checkHead returns an error if Parse refuses every file with a beginning.
func checkHead(head []byte) error {
	err := json.NewDecoder(bytes.NewReader(head)).Decode(new(struct{}))
	if err == io.EOF || err == io.ErrUnexpectedEOF && bytes.HasPrefix(bytes.TrimSpace(head), []byte("{")) {
		return nil
	}
	if err == io.ErrUnexpectedEOF {
		return errors.New("it does not begin with {: want a genesis file of CometBFT or of the Cosmos SDK")
	}
	_, err = Parse(head)
	return err
}

// explain adds the line or the key to an error of package json.
func explain(raw []byte, err error) error {
	if len(bytes.TrimSpace(raw)) == 0 {
		return errors.New("the file is empty")
	}
	if e, ok := errors.AsType[*json.SyntaxError](err); ok {
		return fmt.Errorf("line %d: %w", 1+bytes.Count(raw[:max(e.Offset-1, 0)], []byte("\n")), err)
	}
	if e, ok := errors.AsType[*json.UnmarshalTypeError](err); ok && e.Type == reflect.TypeFor[Int]() {
		return fmt.Errorf("%s is %s, which is not a whole number", strings.ToLower(e.Field), e.Value)
	}
	if e, ok := errors.AsType[*time.ParseError](err); ok {
		return fmt.Errorf("genesis_time is %.40q, which is not a time such as 2024-01-02T03:04:05Z", e.Value)
	}
	return err
}

// Read reads the file for a new network. Unlike Parse, it refuses text that is not UTF-8, which would reach the application's state garbled.
func Read(path string) (*File, error) {
	raw, err := textfile.ReadBulk(path, func(head []byte) error {
		if err := cmp.Or(textfile.Check(head), checkHead(head)); err != nil {
			return errkind.Usagef("%s: %w", path, err)
		}
		return nil
	})
	if errors.Is(err, fs.ErrNotExist) {
		return nil, errkind.NotFoundf("the application's genesis: %w", err)
	}
	if err != nil {
		return nil, fmt.Errorf("the application's genesis: %w", err)
	}
	f, err := Parse(raw)
	if err = cmp.Or(textfile.Check(raw), err); err != nil {
		return nil, errkind.Usagef("the application's genesis %s: %w", path, err)
	}
	return f, nil
}

// Define makes the definition of a new network commit to the file. It returns an error if that network could not keep the file's promises.
func (f *File) Define(g *genesis.Genesis, now time.Time) error {
	if f.Time.After(now) {
		return errkind.Usagef("the application's genesis has the genesis_time %s, and Grapevine makes block 1 at once: set a time in the past", f.Time.Format(time.RFC3339))
	}
	if limit, body := int(f.Params.Block.MaxBytes), g.BlockLimits().MaxBodyBytes; limit > 0 && limit < body {
		return errkind.Usagef("the application's genesis has the block.max_bytes %d, and the network's blocks may have %d bytes: raise it, or give --max-body-bytes %[1]d", limit, body)
	}

	g.ChainID = f.ChainID
	g.AppGenesis = sum(f.Bytes)
	f.Needs().define(g)
	return nil
}

// DefineWithoutFile completes the definition of a new network without an application's genesis. Release 0.4.0 refuses the
// rule for skipping, so only networks that are meant for an application get it by default.
func DefineWithoutFile(g *genesis.Genesis, hasApp bool) {
	isForApp := hasApp || g.IdleIntervalMs > 0 || g.MinBlockIntervalMs > 0
	if isForApp && len(g.Administrators.Keys) > 0 {
		Needs{}.define(g)
	}
}

func sum(raw []byte) string { return fmt.Sprintf("%x", sha256.Sum256(raw)) }

// Load reads the file to which a network commits. It returns nil if the network commits to none.
func Load(path string, g *genesis.Genesis) (*File, error) {
	if g.AppGenesis == "" {
		return nil, nil
	}
	const remedy = "copy " + homefile.AppGenesis + " byte for byte from the home of another peer"
	raw, err := textfile.ReadBulk(path, func(head []byte) error {
		if checkHead(head) != nil {
			return errkind.Invalidf("%s is not the file of the network %s: %s", path, g.ChainID, remedy)
		}
		return nil
	})
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, errkind.NotFoundf("%s is missing, and the network %s needs this genesis of its application, with the SHA-256 %s: %s", path, g.ChainID, g.AppGenesis, remedy)
	case err != nil:
		return nil, fmt.Errorf("the application's genesis: %w", err)
	case sum(raw) != g.AppGenesis:
		return nil, errkind.Invalidf("%s has the SHA-256 %s, and the application's genesis in the network %s has %s: %s", path, sum(raw), g.ChainID, g.AppGenesis, remedy)
	}
	f, err := Parse(raw)
	if err == nil && f.ChainID != g.ChainID {
		err = fmt.Errorf("chain_id is %q, and that of the network %q: define the network with peer init --app-genesis", f.ChainID, g.ChainID)
	}
	if err != nil {
		return nil, errkind.Invalidf("the application's genesis %s: %w", path, err)
	}
	return f, nil
}
