package mempool

// A block is quick to deliver if the other orderers have its transactions. Those of this node's clients that still wait for a slow link would
// have to pass it twice, and the block would miss its time-out. So Select leaves them for a later block.

// unsent returns the newest entries of this node's clients that make up a number of bytes. The caller must hold mu.
func (p *Pool) unsent(bytes int) map[*entry]bool {
	if bytes <= 0 {
		return nil
	}
	entries, list := map[*entry]bool{}, &p.table.arrival
	for e := list.last; e != nil; e = list.previous(e) {
		if !e.isSubmitted {
			continue
		}
		if bytes -= e.tx.Size(); bytes < 0 { // the link has begun to send it
			break
		}
		entries[e] = true
	}
	return entries
}
