package abci

import (
	"context"
	"fmt"
	"time"

	"grapevine/app"
	"grapevine/internal/app/abci/abcipb"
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

// DeferInitChain implements transfer.Remote.
func (c *Client) DeferInitChain() { c.defersInitChain = true }

// InitChain implements transfer.Remote.
func (c *Client) InitChain(ctx context.Context, n app.Network) (err error) {
	defer c.annotate(&err)
	return c.initChain(ctx, n)
}

// initChain calls InitChain if the application needs it.
func (c *Client) initChain(ctx context.Context, n app.Network) (err error) {
	if c.extended || !c.isEmpty || c.initialized {
		return nil
	}

	var file *appgenesis.File
	if c.Chain.Genesis != nil {
		if file, err = c.Chain.Genesis(); err != nil {
			return err
		}
	}
	if file == nil {
		file = impliedGenesis(n)
	}

	m := c.memo
	m.HasGenesis, m.Listener = true, c.listener
	if err := c.rememberDurably(m); err != nil {
		return err
	}

	var extensions uint64
	receive := func(_ int, m message) error {
		extensions = voteExtensionsHeight(m)
		return nil
	}
	if err := c.session.Load().consensus.call(ctx, initChain, receive, encodeInitChain(file)); err != nil {
		return err
	}

	if extensions > 0 && !c.Chain.skipsByHalves(1) { // older chains have run such applications, and must replay
		return fmt.Errorf("InitChain sets vote_extensions_enable_height to %d, and Grapevine has no vote extensions: turn them off in the application", extensions)
	}
	c.initialized = true
	return nil
}

// voteExtensionsHeight returns the height at which a response to InitChain turns vote extensions on, or 0. It reads
// the response as far as it is well-formed.
func voteExtensionsHeight(m message) uint64 {
	var response abcipb.InitChainResponse
	_ = decode(m, &response)

	height := response.Params.GetAbci().GetVoteExtensionsHeight()
	heightV1 := response.Params.GetFeaturesV1().GetVoteExtensionsHeight().GetValue()
	return max(height, heightV1)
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
	request := &abcipb.InitChainRequest{
		Time:          &abcipb.Time{Seconds: f.Time.Unix(), Nanos: int32(f.Time.Nanosecond())},
		ChainId:       f.ChainID,
		Params:        consensusParams(&f.Params),
		AppState:      f.State,
		InitialHeight: 1,
	}
	for _, v := range f.Validators {
		request.Validators = append(request.Validators, &abcipb.Validator{
			Key:       &abcipb.Validator_Key{Ed25519: v.Key.Value},
			Power:     new(int64(v.Power)),
			KeyV1:     v.Key.Value,
			KeyTypeV1: "ed25519",
		})
	}
	return encode(request)
}

func consensusParams(p *appgenesis.Params) *abcipb.ConsensusParams {
	// These parts are present even if they are empty, because applications dereference them.
	params := &abcipb.ConsensusParams{
		Block: &abcipb.ConsensusParams_Block{
			MaxBytes: int64(p.Block.MaxBytes),
			MaxGas:   int64(p.Block.MaxGas),
		},
		Evidence: &abcipb.ConsensusParams_Evidence{
			MaxAgeBlocks: int64(p.Evidence.MaxAgeBlocks),
			MaxBytes:     int64(p.Evidence.MaxBytes),
		},
		Validators: &abcipb.ConsensusParams_Validators{KeyTypes: p.Validator.KeyTypes},
		Version:    &abcipb.ConsensusParams_Version{App: uint64(p.Version.App)},
		Abci:       &abcipb.ConsensusParams_ABCI{},
	}
	if age := time.Duration(p.Evidence.MaxAge); age != 0 {
		params.Evidence.MaxAge = &abcipb.Time{Seconds: int64(age / time.Second), Nanos: int32(age % time.Second)}
	}

	// An empty authority is left out, since CometBFT v1 has another use for its field.
	if address := p.Authority.Authority; address != "" {
		params.Authority = &abcipb.ConsensusParams_Authority{Address: address}
	}
	return params
}
