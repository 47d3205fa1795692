package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/internal/text/refusal"
	"grapevine/mempool"
	"grapevine/p2p/wire"
)

// ID returns the node's peer ID.
func (n *Node) ID() wire.PeerID { return n.host.ID() }

// Addrs returns the multiaddrs on which the node listens, each with the node's peer ID.
func (n *Node) Addrs() []string { return n.host.Addrs() }

// APIAddr returns the address of the API, or "" if the node has no API.
func (n *Node) APIAddr() string {
	if n.api == nil {
		return ""
	}
	return n.api.Addr()
}

// Tip returns the last durable block.
func (n *Node) Tip() block.Tip { return n.ledger.Tip() }

// Block returns the durable block at a height.
func (n *Node) Block(height uint64) (*block.Block, error) { return n.ledger.Block(height) }

// Rules returns the rules at a height. Above the next height they may still change.
func (n *Node) Rules(height uint64) *chain.Rules {
	r, _ := n.ledger.State().RulesAt(height)
	return r
}

// Pending returns the number and total size of the transactions in the pool.
func (n *Node) Pending() (count, bytes int) {
	count, bytes, _ = n.pool.Pending()
	return count, bytes
}

// Select selects transactions for the next block in the same way as the solo orderer: see mempool.Pool.Select. This
// method is meant for implementations of Orderer.
func (n *Node) Select(by time.Time, height uint64, maxCount, preferredBytes, absoluteBytes int) []*block.Tx {
	return n.pool.Select(by, height, maxCount, preferredBytes, absoluteBytes)
}

// Draft returns the header of a block with the given transactions on top of the tip, for the producer to sign. It is meant for
// implementations of Orderer. Unlike block.Draft, it also works in networks whose rules can change.
func (n *Node) Draft(now time.Time, producer block.PublicKey, txs []*block.Tx) block.Header {
	return n.ledger.State().Draft(now.UnixNano(), producer, txs)
}

// PoolChanged returns a channel that is closed when the pool changes: see mempool.Pool.Changed.
func (n *Node) PoolChanged() <-chan struct{} { return n.pool.Changed() }

// Neighbours returns the peers with which this node exchanges blocks.
func (n *Node) Neighbours() []wire.PeerID { return n.host.Neighbours() }

// NewTx signs a payload with a random nonce, so that equal payloads make different transactions. The transaction expires after nearly the
// network's max_lifetime, counted from this node's tip. To retry, submit the same transaction again.
func (n *Node) NewTx(sender sig.Key, payload []byte) *block.Tx {
	state := n.ledger.State()
	expiry := refusal.SafeExpiry(state.Tip.Height, state.Rules().Limits.MaxLifetime)
	return sender.SignTx(n.cfg.Genesis.ID(), block.TxFields{Nonce: rand.Uint64(), Expiry: expiry, Payload: payload})
}

// Submit checks transactions, adds the valid ones to the pool and sends them to all members. The verdict Accepted
// means that a transaction is in the journal, and stays in the pool until it is committed or expires. An error means
// that this node has failed, or is stopping. Some of the transactions may have been accepted nevertheless.
func (n *Node) Submit(ctx context.Context, txs []*block.Tx) ([]mempool.Verdict, error) {
	if err := n.disk.Err(); err != nil { // otherwise the caller would wait for the disk too
		return nil, diskError{err}
	}
	return n.submit(ctx, txs)
}

// Offer checks transactions and adds the valid ones to the pool, like transactions that arrive by gossip: they are
// neither journalled nor sent to other members. However, other peers may still fetch them when they reconcile their
// pools. The argument at is the time of arrival, from which the orderer estimates whether other peers have the
// transactions too. Offer is meant for programs that spread transactions in another way, and for filling pools before
// a measurement.
func (n *Node) Offer(at time.Time, txs []*block.Tx) []mempool.Verdict {
	return n.intake.Offer(at, txs)
}

// Ready is the node's readiness check. It returns an error in these cases:
//
//   - the node is not running;
//   - the orderer broke the rules;
//   - the disk does not answer;
//   - the pool's journal has failed;
//   - the clock is wrong;
//   - the network does not admit the node;
//   - the node has never connected to another peer;
//   - the node has not caught up since its start;
//   - the node is an orderer, and must not sign yet;
//   - the node is one of several orderers, and too few of them are reachable;
//   - the application fails, hangs, is behind or has diverged, or has a genesis and no block yet.
//
// A node that has never connected to another peer is probably configured with wrong addresses. Since the node is not
// ready, a rolling update of Kubernetes stops at this node. A node that was connected before stays ready without
// neighbours: its journal keeps submitted transactions, and a network partition must not make all nodes unready at
// once. For the same reason a node that has caught up once stays ready when it falls behind.
func (n *Node) Ready() error {
	if err := n.readyWithoutApp(); err != nil || n.app == nil {
		return err
	}
	return cmp.Or(n.catchup.awaitsSnapshot(), n.app.Status().Problem, n.awaitsFirstBlock())
}

// readyWithoutApp is Ready for all but the application, on which neither ordering nor dissemination depends.
func (n *Node) readyWithoutApp() error {
	if err := n.halted.Load(); err != nil {
		return *err
	}
	if !n.running.Load() {
		return errors.New("the node is not running")
	}
	if err := n.disk.Err(); err != nil {
		return err
	}
	if err := n.pool.Failed(); err != nil {
		return err
	}
	if err := n.host.ClockError(); err != nil {
		return err
	}
	if err := n.host.NotAdmitted(); err != nil {
		return err
	}
	check := n.host.NeverConnected
	if n.isOrderer() {
		check = n.monitor.ready
	}
	if err := check(); err != nil {
		return n.catchup.explain(err) // an orderer may wait for blocks that it cannot get
	}
	if err := n.catchup.notCaughtUp(); err != nil {
		return err
	}
	if err := n.catchup.cannotVoteYet(); err != nil {
		return err
	}
	if !n.rules().Admits(n.key) && n.ledger.State().Removed(n.key) { // a peer that doubts its own rules may have dialled it
		return n.catchup.explain(fmt.Errorf("the block at height %d has removed this peer from the network; it takes part again once an administrator has added %s", n.ledger.State().AdmittedUntil(n.key), n.ID()))
	}
	return n.driver.MissingTxIDs()
}

// SetAPIHosts replaces the host names of Config.APIHosts while the node is running. If a name is invalid, nothing
// changes.
func (n *Node) SetAPIHosts(hosts []string) error {
	if n.api == nil {
		return nil
	}
	return n.api.SetHosts(hosts)
}
