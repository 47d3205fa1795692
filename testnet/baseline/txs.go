package baseline

import (
	"context"
	"errors"
	"fmt"

	pubsub "github.com/libp2p/go-libp2p-pubsub"
)

// txTopic is the GossipSub topic for transactions, whose mesh has the same degree as that for blocks.
type txTopic struct {
	topic *pubsub.Topic
	sub   *pubsub.Subscription
}

// joinTxs subscribes to the topic, if the configuration asks for that.
func (p *Peer) joinTxs() (err error) {
	if p.cfg.OnTxs == nil {
		return nil
	}
	if p.txs.topic, err = p.pubsub.Join("txs"); err == nil {
		p.txs.sub, err = p.txs.topic.Subscribe(pubsub.WithBufferSize(queue))
	}
	if err != nil {
		return fmt.Errorf("joining the topic for transactions: %w", err)
	}
	return nil
}

// receiveTxs passes each batch to Config.OnTxs, until ctx ends.
func (p *Peer) receiveTxs(ctx context.Context) {
	for p.txs.sub != nil {
		m, err := p.txs.sub.Next(ctx)
		if err != nil {
			return
		}
		p.cfg.OnTxs(m.GetData())
	}
}

// PublishTxs sends a batch of transactions to all peers, as one message.
func (p *Peer) PublishTxs(ctx context.Context, batch []byte) error {
	if p.txs.topic == nil {
		return errors.New("baseline: the peer has not joined the topic for transactions: set Config.OnTxs")
	}
	return p.txs.topic.Publish(ctx, batch)
}
