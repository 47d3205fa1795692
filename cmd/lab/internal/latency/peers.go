package latency

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"grapevine/api"
	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/testnet/local"
	"grapevine/testnet/traffic"
)

// peers is a network of Grapevine peers with the default settings.
type peers struct {
	net      *local.Session
	clients  []*api.Client
	signer   traffic.Signer
	lifetime uint64 // the network's max_lifetime
	height   uint64 // of the last write's block
}

// startPeers returns the function that starts a network with a number of orderers.
func startPeers(orderers int) func(context.Context, Config, string) (network, error) {
	return func(ctx context.Context, cfg Config, dir string) (network, error) {
		net, err := local.Begin(local.Config{Dir: dir, Peers: nodes, Orderers: orderers, Binary: cfg.Peer, Patience: cfg.Patience})
		if err != nil {
			return nil, err
		}
		p := &peers{net: net}
		if err := p.start(ctx); err != nil {
			return nil, errors.Join(err, p.stop())
		}
		return p, nil
	}
}

func (p *peers) start(ctx context.Context) error {
	starts, err := p.net.Start(p.net.All())
	if err != nil {
		return err
	}
	if err := p.net.Await(ctx, starts); err != nil {
		return err
	}
	for _, peer := range p.net.Peers {
		p.clients = append(p.clients, api.Dial(peer.API).WithWait(time.Minute))
	}
	status, err := p.clients[0].Status(ctx)
	if err != nil {
		return err
	}
	p.signer.Key, p.lifetime = sig.Generate(), status.Limits.GetMaxLifetime()
	p.signer.Genesis, err = block.ParseID(status.GenesisId)
	return err
}

func (p *peers) prepare(node int, payload []byte) func(context.Context) error {
	p.signer.Expiry = traffic.Expiry(p.height, p.lifetime)
	tx := p.signer.Sign(payload)
	return func(ctx context.Context) error {
		verdicts, err := p.clients[node].Submit(ctx, tx)
		if err != nil {
			return err
		}
		if v := verdicts[0]; v.Status != api.StatusCommitted {
			return fmt.Errorf("the verdict is %q, want %q: %s", v.Status, api.StatusCommitted, cmp.Or(v.Reason, "no block came in time, or the peer program is too old to wait for one"))
		}
		p.height = verdicts[0].Height
		return nil
	}
}

func (p *peers) stop() error {
	for _, c := range p.clients {
		c.Close()
	}
	_, err := p.net.End(stopping)
	return err
}
