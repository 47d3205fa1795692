package proof

import (
	"bytes"
	"errors"
	"testing"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/genesis"
)

var secondWriter = sig.NewKey([32]byte{61})

// withWriters is a chain whose only writer is sender at height 1, and secondWriter at height 3. From height 5 on everybody may write.
func withWriters(t *testing.T) *world {
	t.Helper()
	g := amendable()
	g.Writers = []string{genesis.PeerID(sender.Public())}
	w := newWorld(t, g)
	w.extend(2)
	w.change(administrator, chain.Step{Action: chain.AddWriter, Key: secondWriter.Public()}, chain.Step{Action: chain.RemoveWriter, Key: sender.Public()})
	w.append(secondWriter.SignTx(w.genesis.ID(), block.TxFields{Nonce: 1, Expiry: 1000}))
	w.change(administrator, chain.Step{Action: chain.SetWriteAccess, Value: chain.WriteAll})
	w.extend(1)
	return w
}

func writerVectors(t *testing.T) []vector {
	t.Helper()
	w := withWriters(t)
	return []vector{
		newVector("a writer of the genesis, which was removed later", w.genesis, w.prove(3, 1, 1)),
		newVector("a writer that a change has added", w.genesis, w.prove(5, 3, 0)),
		newVector("a change of the writers, whose sender is no writer", w.genesis, w.prove(4, 4, 0)),
		newVector("a former writer, after the list was lifted", w.genesis, w.prove(5, 5, 0)),
	}
}

// Both implementations refuse the proof of a transaction that the orderer must not have included.
func TestProofOfNonWriterIsInvalid(t *testing.T) {
	w := withWriters(t)
	w.change(administrator, chain.Step{Action: chain.SetWriteAccess, Value: chain.WriteListed})
	txs := []*block.Tx{sender.SignTx(w.genesis.ID(), block.TxFields{Nonce: 99, Expiry: 1000})}
	header := w.state.Draft(w.state.Tip.TimeNano+1, w.orderers[0].Public(), txs)
	w.blocks = append(w.blocks, chain.Sealed{Block: block.New(w.orderers[0].SignHeader(header), txs)})
	p := w.prove(7, 7, 0)
	holdVectors(t, "testdata/invalid-writer.json", []vector{newVector("the sender is not a writer, since a change has introduced the list again", w.genesis, p)})
	if err := p.Verify(chain.AtGenesis(w.genesis)); !errors.Is(err, block.ErrNotWriter) {
		t.Errorf("the error is %v", err)
	}
	if out, err := runPython(t, string(w.genesis.Bytes()), p.Text()); err == nil || !bytes.Contains(out, []byte("the sender is not a writer")) {
		t.Errorf("the second implementation printed %s, %v", out, err)
	}
}
