package dissemination

import (
	"testing"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/coding"
	"grapevine/dissemination/message"
)

// BenchmarkBlockFromShards measures the work for a block of 1 MiB of which the pool has 95 % or nothing: verifying the
// shards, rebuilding ID list and body, decoding the transactions, and checking the block. Signatures are measured
// separately, since the pool verifies them.
func BenchmarkBlockFromShards(b *testing.B) {
	key, network := sig.NewKey([32]byte{1}), block.ID{7}
	limits := block.Limits{MaxTxBytes: 4096, MaxBodyBytes: 4 << 20, MaxBlockTxs: 10_000, MaxLifetime: 100, Coding: 1}
	txs := make([]*block.Tx, (1<<20)/250)
	for i := range txs {
		txs[i] = key.SignTx(network, block.TxFields{Nonce: uint64(i), Expiry: 9, Payload: make([]byte, 250-block.TxOverhead)})
	}
	full := block.New(key.SignHeader(block.Draft(network, limits, block.Tip{ID: network}, 1, key.Public(), txs)), txs)
	code := full.Code()
	pooled := make([]*block.Tx, len(txs))
	for i, t := range txs {
		if i%20 != 0 {
			pooled[i] = t
		}
	}
	data := code.Body.DataLeaves()
	for _, tc := range []struct {
		name        string
		pool        []*block.Tx
		first, upto int
	}{
		{"warm 0.95", pooled, data, data + 54},
		{"cold", nil, 0, data},
	} {
		var list, body []*message.Shards
		for leaf := range code.List.DataLeaves() {
			list = append(list, shardsOf(full.ID(), code.List, message.PartIDList, leaf, 1))
		}
		for leaf := tc.first; leaf < tc.upto; leaf += 2 {
			span, ok := code.Body.Span(leaf, 1)
			if !ok {
				span, _ = code.Body.Span(leaf, 0)
			}
			body = append(body, shardsOf(full.ID(), code.Body, message.PartBody, span.First, span.Leaves))
		}
		b.Run(tc.name, func(b *testing.B) {
			b.ReportAllocs()
			b.SetBytes(int64(full.BodySize))
			for b.Loop() {
				c := newCodedBlock(&full.SignedHeader, full.ID(), code.Body.MerkleCap())
				addAll := func(all []*message.Shards) {
					for _, m := range all {
						if _, _, err := c.addShards(m); err != nil {
							b.Fatal(err)
						}
					}
				}
				if tc.pool != nil {
					addAll(list)
					got, matches, _, err := c.rebuild(message.PartIDList)
					if err != nil || !matches {
						b.Fatal(err, matches)
					}
					l, err := c.header.DecodeList(got.Bytes())
					if err != nil {
						b.Fatal(err)
					}
					c.addPoolTxs(l, tc.pool)
				}
				addAll(body)
				var built *coding.Code
				built, matches, _, err := c.rebuild(message.PartBody)
				if err != nil || !matches {
					b.Fatal(err, matches)
				}
				read, err := c.header.DecodePaddedBody(built.Bytes())
				if err != nil {
					b.Fatal(err)
				}
				got := block.NewFrom(c.header, read, built)
				if err := got.Check(network, limits); err != nil {
					b.Fatal(err)
				}
				got.Compact()
			}
		})
	}
	b.Run("signatures", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			for _, err := range sig.VerifyTxs(network, txs) {
				if err != nil {
					b.Fatal(err)
				}
			}
		}
	})
}
