package gateway

import (
	"crypto/sha256"
	"fmt"
	"time"

	"grapevine/app"
	"grapevine/block"
	"grapevine/internal/app/abci"
	"grapevine/internal/app/results"
)

const (
	// version is what status reports. CosmJS chooses its dialect by it.
	version = "0.38.0+grapevine"
	// blockVersion and p2pVersion are those of that release.
	blockVersion, p2pVersion = "11", "8"
	// catchUpTimeout is how long a query waits for its height, and a search for the index.
	catchUpTimeout = 5 * time.Second
	// queryOverhead is by how many bytes a query may exceed a transaction, which a simulation contains.
	queryOverhead = 16 << 10
)

var errLargeAnswer = fmt.Errorf("the application's answer exceeds the limit of %d bytes: query less at once", app.MaxAnswer)

func (r *request) health(params) (any, error) { return object{}, r.cfg.Peer().Problem }

func (r *request) status(params) (any, error) {
	peer, latest := r.cfg.Peer(), r.cfg.App.Delivered()
	sync := object{"catching_up": peer.Problem != nil}
	for prefix, height := range map[string]uint64{"latest": latest, "earliest": min(r.cfg.Ledger.Base(), latest)} {
		id, nanos := r.cfg.Ledger.State().Rules().Network, int64(0)
		parent := id
		if h, err := r.cfg.Ledger.Header(height); err == nil { // there is none at height 0, and after pruning
			id, parent, nanos = h.Header.ID(), h.Parent, h.TimeNano
		}
		sync[prefix+"_block_height"], sync[prefix+"_block_hash"] = number(height), hexOf(id[:])
		sync[prefix+"_block_time"], sync[prefix+"_app_hash"] = timeOf(nanos), r.hashBefore(height, parent)
	}
	power := "0"
	if peer.Orderer {
		power = "1"
	}
	return object{
		"node_info": object{
			"protocol_version": object{"p2p": p2pVersion, "block": blockVersion, "app": "0"},
			"id":               addressOf(peer.Key), "listen_addr": "tcp://" + peer.API, "network": r.cfg.ChainID, "version": version,
			"channels": "", "moniker": peer.Name, "other": object{"tx_index": "on", "rpc_address": "tcp://" + peer.API},
		},
		"sync_info": sync,
		"validator_info": object{
			"address": addressOf(peer.Key), "pub_key": object{"type": "tendermint/PubKeyEd25519", "value": peer.Key[:]}, "voting_power": power,
		},
	}, nil
}

// hashBefore returns the application's hash before a block, which CometBFT has in that block's header. Clients refuse an empty one, so the
// hash of no bytes stands for one that the node does not have.
func (g *Gateway) hashBefore(height uint64, parent block.ID) string {
	if sum, _ := g.cfg.App.HashAfter(max(height, 1)-1, parent); len(sum) > 0 {
		return hexOf(sum)
	}
	return hexOf(sha256.New().Sum(nil))
}

func (r *request) info(params) (any, error) {
	s := r.cfg.App.Status()
	return object{"response": object{"last_block_height": number(s.Height), "last_block_app_hash": s.Hash}}, nil
}

func (r *request) query(p params) (any, error) {
	if size, limit := len(p.path)+len(p.data), r.limits().MaxTxBytes+queryOverhead; size > limit {
		return nil, invalidParams.because("path and data have %d bytes: want at most %d, which is the network's max_tx_bytes and %d: %s",
			size, limit, queryOverhead, raiseTxLimit)
	}
	waiting, done, err := r.client.Wait(r.ctx, catchUpTimeout)
	if err != nil {
		return nil, err
	}
	defer done()
	q := app.Query{Path: p.path, Data: p.data, Height: uint64(p.height), Prove: p.prove}
	answer, height, err := r.cfg.App.Query(r.ctx, waiting, q, q.Height)
	if err == nil && len(answer.Data) > app.MaxAnswer {
		err = errLargeAnswer
	}
	if err == nil {
		err = r.client.Grow(dataByteCost * (len(answer.Data) + len(answer.Details)))
	}
	if err != nil {
		return nil, err
	}
	d := abci.DecodeDetails(answer.Details)
	switch {
	case d.Incomplete:
		return nil, errLargeAnswer
	case d.Height == 0 && answer.Code == 0 && q.Height != 0 && q.Height != height:
		return nil, fmt.Errorf("a query of the earlier height %d is unsupported by this application, which is at height %d: leave height out", q.Height, height)
	case d.Height == 0:
		d.Height = int64(height)
	}
	var proof any
	if len(d.Proof) > 0 {
		for i, op := range d.Proof {
			d.Proof[i].Key, d.Proof[i].Data = orEmpty(op.Key), orEmpty(op.Data)
		}
		proof = object{"ops": d.Proof}
	}
	return object{"response": object{
		"code": answer.Code, "log": results.Bound(app.Result{Log: answer.Log}, app.MaxLog).Log, "info": d.Info, "index": number(d.Index),
		"key": d.Key, "value": answer.Data, "proofOps": proof, "height": number(d.Height), "codespace": d.Codespace,
	}}, nil
}

func (g *Gateway) limits() block.Limits { return g.cfg.Ledger.State().Rules().Limits }
