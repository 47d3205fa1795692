package events

import "grapevine/block"

// txBytes returns the total size of transactions.
func txBytes(txs []*block.Tx) (bytes int) {
	for _, t := range txs {
		bytes += t.Size()
	}
	return bytes
}

// entryBytes returns the total size of a pool's entries.
func entryBytes(entries []poolTx) (bytes int) {
	for _, e := range entries {
		bytes += int(e.size)
	}
	return bytes
}

// fitting returns how many of the first entries fit into the limits of a block or a message. The first one always fits.
func fitting(entries []poolTx, maxTxs, maxBytes int) int {
	bytes := 0
	for i, e := range entries {
		bytes += int(e.size)
		if i == maxTxs || i > 0 && bytes > maxBytes {
			return i
		}
	}
	return len(entries)
}

// filling returns how many of the first entries it takes to reach one of a block's limits, or 0 if there are too few.
func filling(entries []poolTx, maxTxs, maxBytes int) int {
	bytes := 0
	for i, e := range entries {
		bytes += int(e.size)
		if i+1 == maxTxs || bytes >= maxBytes {
			return i + 1
		}
	}
	return 0
}

// txsOf returns the transactions of a pool's entries.
func (w *world) txsOf(entries []poolTx) []*block.Tx {
	txs := make([]*block.Tx, len(entries))
	for i, e := range entries {
		txs[i] = w.users.txs[e.number].Tx
	}
	return txs
}
