package gateway

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"regexp"
	"slices"
	"strconv"

	"grapevine/block"
	"grapevine/internal/app/abci"
	"grapevine/internal/app/results"
)

// The default and the maximum of per_page, as in CometBFT.
const defaultPage, maxPage = 30, 100

// shownBlock is a block as the application has seen it.
type shownBlock struct {
	*block.Block
	payloads []int // their indices in Txs; an answer counts only these
}

// readBlock reads a delivered block, or the latest for height 0. It reserves byteCost more bytes of memory for each byte of its body.
func (r *request) readBlock(height uint64, byteCost int) (b shownBlock, err error) {
	latest, base := r.cfg.App.Delivered(), r.cfg.Ledger.Base()
	// Clients match the first words of these two errors.
	switch height = cmp.Or(height, latest, 1); {
	case height > latest:
		return b, fmt.Errorf("height %d must be less than or equal to the current blockchain height %d", height, latest)
	case height < base:
		return b, fmt.Errorf("height %d is not available, lowest height is %d", height, base)
	}
	h, err := r.cfg.Ledger.Header(height)
	if err == nil {
		cost := (1+byteCost)*int(h.BodySize) + readTxCost*int(h.TxCount)
		r.client.Yield(r.ctx, cost)
		err = r.client.Reserve(r.ctx, cost)
	}
	if err == nil {
		b.Block, err = r.cfg.Ledger.Block(height)
	}
	if err != nil {
		return b, err
	}
	for i, t := range b.Txs {
		if t.Kind == block.KindPayload {
			b.payloads = append(b.payloads, i)
		}
	}
	return b, nil
}

// readResults reads the results of a block. It takes the memory to send some of its transactions one after another.
func (r *request) readResults(b shownBlock, indices []int) (*results.Record, error) {
	size, err := r.cfg.App.RecordSize(b.Height)
	if err == nil {
		err = r.client.Grow(size)
	}
	if err != nil {
		return nil, err
	}
	record, err := r.cfg.App.Results(immediately, b.Height)
	if err != nil {
		return nil, fmt.Errorf("block %d: %w", b.Height, err)
	}
	cost := 0
	for _, i := range indices {
		cost = max(cost, resultCost(record.Result(i))+dataByteCost*len(b.Txs[i].Payload))
	}
	return record, r.client.Grow(max(record.Size()-size, 0) + cost) // a repair may have replaced the record
}

func (r *request) block(p params) (any, error) {
	b, err := r.readBlock(uint64(p.height), dataByteCost)
	if err != nil {
		return nil, err
	}
	txs := make([][]byte, len(b.payloads))
	for i, index := range b.payloads {
		txs[i] = orEmpty(b.Txs[index].Payload)
	}
	id, parent := b.ID(), blockIDView(nil)
	if b.Height > 1 {
		parent = blockIDView(b.Parent[:])
	}
	return object{"block_id": blockIDView(id[:]), "block": object{
		"header": object{
			"version": object{"block": blockVersion, "app": "0"}, "chain_id": r.cfg.ChainID, "height": number(b.Height), "time": timeOf(b.TimeNano),
			"last_block_id": parent, "app_hash": r.hashBefore(b.Height, b.Parent), "proposer_address": addressOf(b.Producer),
			"last_commit_hash": "", "data_hash": "", "validators_hash": "", "next_validators_hash": "", "consensus_hash": "",
			"last_results_hash": "", "evidence_hash": "",
		},
		"data":        object{"txs": txs},
		"evidence":    object{"evidence": []any{}},
		"last_commit": object{"height": number(b.Height - 1), "round": 0, "block_id": parent, "signatures": []any{}},
	}}, nil
}

func (r *request) blockResults(p params) (any, error) {
	b, err := r.readBlock(uint64(p.height), 0)
	if err != nil {
		return nil, err
	}
	record, err := r.readResults(b, b.payloads)
	if err == nil {
		err = r.client.Grow(detailByteCost * len(record.Details))
	}
	if err != nil {
		return nil, err
	}
	d := abci.DecodeDetails(record.Details)
	others := object{
		"height": number(b.Height), "finalize_block_events": orEmpty(d.Events), "app_hash": record.Hash,
		"validator_updates": nil, "consensus_param_updates": nil,
	}
	if d.Incomplete {
		others["finalize_block_events"] = []abci.Event{{Type: "events_omitted", Attributes: []abci.Attribute{}}}
	}
	return longObject{others, "txs_results", len(b.payloads), func(i int) any { return resultView(record.Result(b.payloads[i])) }}, nil
}

// txView describes the transaction at an index of a block.
func (b shownBlock) txView(record *results.Record, index int) object {
	payload := b.Txs[index].Payload
	sum := sha256.Sum256(payload)
	position, _ := slices.BinarySearch(b.payloads, index)
	return object{"hash": hexOf(sum[:]), "height": number(b.Height), "index": position, "tx_result": resultView(record.Result(index)), "tx": orEmpty(payload)}
}

// findTx returns the block of the payload with a hash, and the payload's index, unless no block has it. If a block that the index lacks
// may have it, that is an error, except for a payload that was broadcast here since: its client polls until it is executed.
func (r *request) findTx(sum []byte) (b shownBlock, indices []int, err error) {
	if len(sum) != sha256.Size {
		return b, nil, invalidParams.because("the hash has %d bytes: want the %d of a SHA-256", len(sum), sha256.Size)
	}
	e, found, err := r.lookUp(hash(sum))
	if err == nil && found {
		b, err = r.readBlock(e.height, 0)
	}
	switch gap := max(r.index.position().gap+1, r.cfg.Ledger.Base()) - 1; {
	case err != nil:
		return b, nil, err
	case found && e.index < len(b.Txs) && sha256.Sum256(b.Txs[e.index].Payload) == hash(sum):
		return b, []int{e.index}, nil
	case gap > r.wrappers.tipOf(hash(sum)):
		return b, nil, fmt.Errorf("tx (%X) not found, but this peer lacks blocks or results below height %d", sum, gap+1)
	}
	return b, nil, nil
}

// tx ignores prove, which the command line of the Cosmos SDK always sets: the answer has no proof.
func (r *request) tx(p params) (any, error) {
	b, indices, err := r.findTx(p.hash)
	if err != nil {
		return nil, err
	}
	if len(indices) == 0 {
		return nil, fmt.Errorf("tx (%X) not found", p.hash)
	}
	record, err := r.readResults(b, indices)
	if err != nil {
		return nil, err
	}
	return b.txView(record, indices[0]), nil
}

var searchQuery = regexp.MustCompile(`^\s*tx\.(?:hash\s*=\s*'([[:xdigit:]]{64})'|height\s*=\s*'?(\d{1,18})'?)\s*$`)

// search returns the transactions that match a query, which are in one block.
func (r *request) search(query string) (b shownBlock, indices []int, err error) {
	m := searchQuery.FindStringSubmatch(query)
	if m == nil {
		return b, nil, invalidParams.because("the query %.100q is unsupported: want tx.hash='HASH' or tx.height=HEIGHT", query)
	}
	if sum, _ := hex.DecodeString(m[1]); len(sum) > 0 {
		return r.findTx(sum)
	}
	err = r.cfg.App.Unavailable() // then its height does not say which blocks were executed
	if height, _ := strconv.ParseUint(m[2], 10, 64); height > 0 && height <= r.cfg.App.Status().Height {
		b, err = r.readBlock(height, 0)
	}
	return b, slices.Clone(b.payloads), err
}

func (r *request) txSearch(p params) (any, error) {
	if p.orderBy != "" && p.orderBy != "asc" && p.orderBy != "desc" {
		return nil, invalidParams.because("order_by is %.40q: want asc or desc", p.orderBy)
	}
	b, indices, err := r.search(p.query)
	if err != nil {
		return nil, err
	}
	if p.orderBy == "desc" {
		slices.Reverse(indices)
	}
	total, size, page := int64(len(indices)), min(cmp.Or(p.perPage, defaultPage), maxPage), cmp.Or(p.page, 1)
	if pages := max((total+size-1)/size, 1); page > pages {
		return nil, invalidParams.because("page is %d: want 1 to %d", page, pages)
	}
	indices = indices[(page-1)*size : min(page*size, total)]
	var record *results.Record
	if len(indices) > 0 {
		record, err = r.readResults(b, indices)
	}
	return longObject{object{"total_count": number(total)}, "txs", len(indices), func(i int) any { return b.txView(record, indices[i]) }}, err
}
