package abci

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"grapevine/app"
	"grapevine/internal/home/appgenesis"
)

// Chain is what a client needs to know of its network besides app.Network. The zero value is a new network without an application's genesis.
type Chain struct {
	// Genesis reads the application's genesis, which may be large. It returns nil if there is none.
	Genesis func() (*appgenesis.File, error)
	// SkipsByHalves reports whether the rules at a height have neither chain.Rules.SkipByPrefix nor SkipNothing.
	SkipsByHalves func(height uint64) bool
	// SkipsNothing returns chain.Rules.SkipNothing for a height.
	SkipsNothing func(height uint64) bool
	// BeforeBlock, unless it is nil, is called before each block of an application without the extension.
	BeforeBlock func(app.Block)
}

func (c Chain) skipsNothing(height uint64) bool {
	return c.SkipsNothing != nil && c.SkipsNothing(height)
}

func (c Chain) skipsByHalves(height uint64) bool {
	return c.SkipsByHalves != nil && c.SkipsByHalves(height)
}

// The fields of ConsensusParams. CometBFT v1 has moved the height of vote extensions from ofABCI to ofFeatures.
const (
	ofBlocks, ofEvidence, ofValidators, ofVersion, ofABCI, ofAuthority, ofFeatures = 1, 2, 3, 4, 5, 6, 7
)

// initChain calls InitChain.
func (c *Client) initChain(ctx context.Context, n app.Network) (err error) {
	var file *appgenesis.File
	if c.Chain.Genesis != nil {
		if file, err = c.Chain.Genesis(); err != nil {
			return err
		}
	}
	if file == nil {
		file = impliedGenesis(n)
	}
	var extensions uint64
	if err := c.session.Load().consensus.call(ctx, initChain, func(_ int, m message) error {
		const parameters, height, value = 1, 1, 1
		extensions = max(nested(m, parameters, ofABCI, height).number, nested(m, parameters, ofFeatures, height, value).number)
		return nil
	}, encodeInitChain(file)); err != nil {
		return err
	}
	if extensions > 0 && !c.Chain.skipsByHalves(1) { // older chains have run such applications, and must replay
		return fmt.Errorf("InitChain sets vote_extensions_enable_height to %d, and Grapevine has no vote extensions: turn them off in the application", extensions)
	}
	return nil
}

// nested returns the field at a path of field numbers, or the zero value.
func nested(m message, path ...protowire.Number) (f field) {
	for _, id := range path {
		f, _ = lastField(m, id)
		m = f.bytes
	}
	return f
}

// impliedGenesis stands for the application's genesis in a network without one. It names the first orderers as validators of equal power,
// and sets no limits, since the chain's rules do.
func impliedGenesis(n app.Network) *appgenesis.File {
	f := &appgenesis.File{Time: time.Unix(0, 0), ChainID: n.Name, Validators: make([]appgenesis.Validator, len(n.Orderers))}
	f.Params.Block.MaxBytes, f.Params.Block.MaxGas, f.Params.Validator.KeyTypes = -1, -1, []string{"ed25519"}
	for i, key := range n.Orderers {
		f.Validators[i].Key.Value, f.Validators[i].Power = key[:], 1
	}
	return f
}

func encodeInitChain(f *appgenesis.File) message {
	const (
		genesisTime, chainID, parameters, validator, state, initialHeight = 1, 2, 3, 4, 5, 6
		validatorKey, validatorPower, keyEd25519                          = 1, 2, 1
		validatorKeyV1, validatorTypeV1                                   = 3, 4 // CometBFT v1 has replaced validatorKey by these
	)
	m := message{}.bytes(genesisTime, numbers(f.Time.Unix(), int64(f.Time.Nanosecond()))).text(chainID, f.ChainID).bytes(parameters, encodeParams(&f.Params))
	for _, v := range f.Validators {
		m = m.bytes(validator, message{}.bytes(validatorKey, message{}.bytes(keyEd25519, v.Key.Value)).number(validatorPower, uint64(v.Power)).
			bytes(validatorKeyV1, v.Key.Value).text(validatorTypeV1, "ed25519"))
	}
	if len(f.State) > 0 {
		m = m.bytes(state, f.State)
	}
	return m.number(initialHeight, 1)
}

// encodeParams encodes all parts of the consensus parameters, also empty ones, because applications dereference them.
func encodeParams(p *appgenesis.Params) message {
	const maxAge, evidenceBytes, keyType = 2, 3, 1
	evidence := numbers(p.Evidence.MaxAgeBlocks)
	if age := time.Duration(p.Evidence.MaxAge); age != 0 {
		evidence = evidence.bytes(maxAge, numbers(age/time.Second, age%time.Second))
	}
	if p.Evidence.MaxBytes != 0 {
		evidence = evidence.number(evidenceBytes, uint64(p.Evidence.MaxBytes))
	}
	var validators message
	for _, t := range p.Validator.KeyTypes {
		validators = validators.text(keyType, t)
	}
	m := message{}.bytes(ofBlocks, numbers(p.Block.MaxBytes, p.Block.MaxGas)).bytes(ofEvidence, evidence).
		bytes(ofValidators, validators).bytes(ofVersion, numbers(p.Version.App)).bytes(ofABCI, nil)
	if a := p.Authority.Authority; a != "" { // CometBFT v1 has another use for this field
		m = m.bytes(ofAuthority, message{}.text(1, a))
	}
	return m
}

// numbers returns a message with the values in the fields 1, 2 and so on. It omits zeros.
func numbers[T ~int64](values ...T) (m message) {
	for i, v := range values {
		if v != 0 {
			m = m.number(protowire.Number(i+1), uint64(v))
		}
	}
	return m
}
