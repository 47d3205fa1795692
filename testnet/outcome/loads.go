package outcome

import (
	"math"
	"slices"
)

// LoadFigures are the figures of one of several loads. Copies is unknown, since traffic is not counted by load.
type LoadFigures struct {
	Name string `json:"name"`
	TxFigures
}

// loadFigures computes Row.Loads.
func (o *Outcome) loadFigures() (figures []LoadFigures) {
	if len(o.Loads) < 2 {
		return nil
	}
	for i, load := range o.Loads {
		if f := o.onlyLoad(i).txFigures(); f != nil {
			f.Copies = Figure(math.NaN())
			figures = append(figures, LoadFigures{load.Name, *f})
		}
	}
	return figures
}

// onlyLoad returns the outcome with only the requests of the load with an index.
func (o *Outcome) onlyLoad(load int) *Outcome {
	isOther := func(q Request) bool { return q.Load != load }
	part := *o
	part.LoadTime = o.Loads[load].For.D()
	part.Requests = slices.DeleteFunc(slices.Clone(o.Requests), isOther)
	part.Refusals = slices.DeleteFunc(slices.Clone(o.Refusals), isOther)

	part.Refused = 0
	for _, q := range part.Refusals {
		part.Refused += q.Txs
	}

	uncommitted := 0
	for _, q := range part.Requests {
		if q.Height == 0 && o.Peers[q.Peer].Alive {
			uncommitted += q.Txs
		}
	}
	part.Backlog = min(uncommitted, o.Backlog) // any others are lost
	return &part
}

// txRows returns the rows of the table of transactions: each run that has any, followed by its loads.
func txRows(runs []Row) (rows []Row) {
	for _, run := range runs {
		if run.Txs != nil {
			rows = append(rows, run)
		}
		for _, load := range run.Loads {
			row := run
			row.Protocol = load.Name + " load"
			row.Txs = &load.TxFigures
			rows = append(rows, row)
		}
	}
	return rows
}
