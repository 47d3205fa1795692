package failover

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/internal/client/apicall"
	"grapevine/internal/client/apiconn"
	"grapevine/internal/text/refusal"
)

// BusyPause is the pause before temporarily refused transactions are submitted again. It is about the time between blocks under load: a
// new block makes room in a full pool.
const BusyPause = 200 * time.Millisecond

// Verdict is the last answer to a submitted transaction.
type Verdict struct {
	*apipb.TxVerdict // nil: there was none
	// InDoubt means that no peer has confirmed the transaction, but one may have accepted it without an answer. Its payload must not be
	// signed again.
	InDoubt bool
}

// Submit submits transactions, and asks the peer to wait so long for their commit. It repeats those that are refused temporarily, until
// none was taken for the duration of patience. It tries other peers for those that a peer refuses for a reason of its own. It returns a
// verdict for each transaction, also with an error. Once it has given a transaction up, it sends no further request, which
// could overtake it. The verdicts of those requests are empty.
func (p *Peers) Submit(ctx context.Context, txs []*block.Tx, wait, patience time.Duration) ([]Verdict, error) {
	s, all := p.newSubmission(txs, wait)
	send := func(open []int) ([]int, error) { return s.send(ctx, open) }

	// The retries of one request end before the next request, which would overtake them.
	for first := 0; first < len(txs); {
		end := first + apicall.SubmitBatch(txs[first:])
		refused, err := Insist(ctx, patience, all[first:end], send)
		if err != nil || len(refused) > 0 {
			return s.verdicts, err
		}
		first = end
	}
	return s.verdicts, nil
}

// submission is the state of one call of Submit or Commit. Its slices have an element for each transaction.
type submission struct {
	tour         *tour
	txs          []*block.Tx
	wait         time.Duration
	verdicts     []Verdict
	refusals     []int  // how many peers in a row have refused it for a reason of their own
	acknowledged []bool // some peer has taken it, so its ID may do for a repetition
}

// newSubmission returns a submission, and the indexes of all its transactions.
func (p *Peers) newSubmission(txs []*block.Tx, wait time.Duration) (*submission, []int) {
	s := &submission{tour: p.newTour(), txs: txs, wait: wait, verdicts: make([]Verdict, len(txs)), refusals: make([]int, len(txs))}
	s.acknowledged = make([]bool, len(txs))
	all := make([]int, len(txs))
	for i := range all {
		all[i] = i
	}
	return s, all
}

// send gets a verdict on the transactions with some indexes, and returns the indexes of those to submit again.
func (s *submission) send(ctx context.Context, open []int) (again []int, err error) {
	txs := make([]*block.Tx, len(open))
	for k, i := range open {
		txs[k] = s.txs[i]
	}
	for len(open) > 0 {
		count := apicall.SubmitBatch(txs) // the time limit is for one request
		err := s.tour.do(ctx, s.wait+uploadTime(txs[:count]), func(ctx context.Context, _ *apicall.Node) error {
			got := s.request(ctx, s.waitFor(open[:count]), txs[:count])
			if got.inDoubt {
				for _, i := range open[:count] {
					s.verdicts[i] = Verdict{InDoubt: true} // an earlier refusal no longer holds
					s.acknowledged[i] = s.acknowledged[i] || got.isAcknowledged
				}
			}
			for k, v := range got.verdicts {
				if s.record(open[k], v) {
					again = append(again, open[k])
				}
			}
			return got.err
		})
		if err != nil {
			return again, err
		}
		s.tour.progress()
		open, txs = open[count:], txs[count:]
	}
	if len(again) > 0 {
		s.tour.rotate()
	}
	return again, nil
}

// reply is the outcome of one request: a verdict on each transaction, or an error.
type reply struct {
	verdicts       []*apipb.TxVerdict
	err            error
	inDoubt        bool // the peer may have accepted the transactions without an answer
	isAcknowledged bool // it had accepted them before the error
}

// waitFor returns the options of a request for the transactions with some indexes.
func (s *submission) waitFor(indexes []int) apicall.Wait {
	needsUpload := slices.ContainsFunc(indexes, func(i int) bool { return !s.acknowledged[i] })
	return apicall.Wait{Time: s.wait, ByID: !needsUpload && s.peerTakesIDs()}
}

func (s *submission) peerTakesIDs() bool {
	return s.tour.peers.sharing[s.tour.at].hasPromptRefusals.Load()
}

// request sends transactions to the peer in use. A single payload may share the request with those of other calls.
func (s *submission) request(ctx context.Context, wait apicall.Wait, txs []*block.Tx) reply {
	p, at := s.tour.peers, s.tour.at
	if len(txs) == 1 && txs[0].Kind == block.KindPayload { // a change of the rules is exempt from admission only if it is alone
		return p.sharing[at].submit(ctx, wait, txs[0])
	}
	return p.request(ctx, at, wait, txs)
}

// request submits transactions to the peer with an index. If that refuses their IDs, it gets their bytes.
func (p *Peers) request(ctx context.Context, at int, wait apicall.Wait, txs []*block.Tx) reply {
	ctx, attempts := apiconn.Track(p.checking(ctx, at, 0))
	verdicts, err := p.submitTo(ctx, at, wait, txs)
	if wait.ByID && isFinal(err) {
		wait.ByID = false
		verdicts, err = p.submitTo(ctx, at, wait, txs)
	}
	return reply{verdicts: verdicts, err: err, inDoubt: attempts.Abandoned() || err != nil && MayHaveArrived(err)}
}

// submitTo submits transactions to the peer with an index. A node of release 0.4.0 names no network in its answers, and calls the
// transactions of other networks expired. So that verdict counts only if the peer's status still shows the right network.
func (p *Peers) submitTo(ctx context.Context, at int, wait apicall.Wait, txs []*block.Tx) ([]*apipb.TxVerdict, error) {
	verdicts, err := p.nodes[at].SubmitWith(ctx, wait, txs)
	if !p.alone && slices.ContainsFunc(verdicts, func(v *apipb.TxVerdict) bool { return v.Code == string(refusal.Expired) }) {
		if _, err := p.status(ctx, at); errors.Is(err, errOtherNetwork) {
			return nil, err
		} else if err != nil { // it is not wrapped, since it is no refusal of the submission
			return nil, fmt.Errorf("confirming an expiry: %v", err)
		}
	}
	return verdicts, err
}

// record notes the verdict on a transaction, and reports whether to submit it again.
func (s *submission) record(i int, v *apipb.TxVerdict) (again bool) {
	code := refusal.Code(v.Code)
	wasUndetermined := s.verdicts[i].GetCode() == string(refusal.Undetermined) && code != refusal.Undetermined
	mayBeAccepted := s.verdicts[i].InDoubt || wasUndetermined || v.GetInDoubt()
	s.verdicts[i] = Verdict{v, mayBeAccepted && v.Status == apicall.StatusRefused && code != refusal.Expired}
	s.acknowledged[i] = s.acknowledged[i] || !isRefusal(v)
	s.tour.peers.observe(v.Height)
	if code == refusal.Halted || code == refusal.NotAdmitted || code == refusal.Undetermined {
		s.refusals[i]++
		return s.refusals[i] < len(s.tour.peers.nodes)
	}
	s.refusals[i] = 0
	return v.Retry
}

// MayHaveArrived reports whether a node may have carried out a submission that has failed with an error.
func MayHaveArrived(err error) bool {
	return !apicall.HadNoEffect(err) && !errors.Is(err, errOtherNetwork)
}

// Insist sends items, and then repeatedly those that were refused temporarily. It gives up when no item was taken
// for the duration of patience, and returns the refused items.
func Insist[T any](ctx context.Context, patience time.Duration, all []T, send func([]T) (busy []T, err error)) ([]T, error) {
	deadline := time.Now().Add(patience)
	for {
		busy, err := send(all)
		if len(busy) < len(all) {
			deadline = time.Now().Add(patience)
		}
		if err != nil || len(busy) == 0 || !time.Now().Before(deadline) {
			return busy, err
		}
		if err := apicall.Sleep(ctx, BusyPause); err != nil {
			return nil, err
		}
		all = busy
	}
}
