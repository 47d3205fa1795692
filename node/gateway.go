package node

import (
	"cmp"
	"errors"
	"fmt"

	"grapevine/block/sig"
	"grapevine/genesis"
	"grapevine/internal/api/gateway"
	"grapevine/internal/files/homefile"
)

// openGateway opens the gateway's index, and its key, which the first start creates.
func (n *Node) openGateway() (err error) {
	if !n.cfg.Gateway {
		return nil
	}
	if n.app == nil || n.cfg.API == "" {
		return errors.New("gateway is set, and needs an application and the API: set app and api, or unset gateway")
	}
	key, path := sig.Generate(), n.path(homefile.GatewayKey)
	if path != "" {
		if key, err = sig.LoadOrCreateKey(path); err != nil {
			return fmt.Errorf("the gateway's key: %w", err)
		}
	}
	if key.Public() == n.cfg.Key.Public() {
		return fmt.Errorf("%s has the peer's key, which must not sign what clients send: delete the file, and the next start creates another key", path)
	}
	n.gateway = gateway.Open(gateway.Config{
		Key: key, Dir: n.path(homefile.GatewayIndex), ChainID: n.cfg.Genesis.ChainID,
		Ledger: n.ledger, Pool: n.pool, App: n.app, Submit: n.submitForClient, Logger: n.cfg.Logger, CheckRoom: reserve{&n.view, n.cfg.Dir}.check,
		Peer: func() gateway.Peer {
			return gateway.Peer{Key: n.cfg.Key.Public(), Name: cmp.Or(n.nameOf(n.ID()), string(n.ID())), API: n.APIAddr(), Orderer: n.isOrderer(), Problem: n.Ready()}
		},
	})
	n.cfg.Logger.Info("the API serves CometBFT's RPC", "sender", genesis.PeerID(key.Public()))
	return nil
}

// Gateway hands the gateway to the API. It returns nil if the node has none.
func (a apiApp) Gateway() *gateway.Gateway { return a.n.gateway }
