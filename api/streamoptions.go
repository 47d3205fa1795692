package api

import (
	"bytes"
	"cmp"
	"fmt"
	"net/http"
	"time"

	"connectrpc.com/connect"

	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/internal/text/refusal"
)

// streamOptions is a checked apipb.StreamOptions. A bound that is zero does not apply.
type streamOptions struct {
	to           uint64
	since, until time.Time
	withResults  bool
}

func (o streamOptions) isRange() bool {
	return o.to > 0 || !o.since.IsZero() || !o.until.IsZero()
}

// parseStreamOptions checks that options, which may be nil, are valid and that this node can serve them.
func (n *node) parseStreamOptions(req *apipb.StreamOptions) (streamOptions, error) {
	since, sinceErr := parseTime("since", req.GetSince())
	until, untilErr := parseTime("until", req.GetUntil())
	if err := cmp.Or(sinceErr, untilErr, n.checkNetwork(req.GetNetwork())); err != nil {
		return streamOptions{}, err
	}

	if !until.IsZero() && until.Before(since) {
		return streamOptions{}, invalid("since is %s and until is %s: want the earlier time in since", req.Since, req.Until)
	}
	if req.GetResults() && n.cfg.App == nil {
		return streamOptions{}, failedPrecondition("this node has no application, and so no results: ask a node with the setting app")
	}
	return streamOptions{to: req.GetTo(), since: since, until: until, withResults: req.GetResults()}, nil
}

func parseTime(name, text string) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}

	t, err := time.Parse(time.RFC3339Nano, text)
	if err != nil || t.IsZero() {
		return t, invalid("%s is %.60q: want a time such as 2026-03-01T00:00:00Z; in a URL, write + as %%2B", name, text)
	}
	return t, nil
}

// checkNetwork returns an error unless the ID of the node's genesis begins with the given digits.
func (n *node) checkNetwork(digits string) error {
	if digits == "" {
		return nil
	}
	prefix, err := block.ParsePrefix(digits)
	if err != nil {
		return invalid("network %w", err)
	}

	id := n.cfg.Genesis.ID()
	if !bytes.HasPrefix(id[:], prefix) {
		return failedPrecondition("this node %s: its genesis is %s, want %s", refusal.OtherChain, id, digits)
	}
	return nil
}

func failedPrecondition(format string, args ...any) error {
	return connect.NewError(connect.CodeFailedPrecondition, fmt.Errorf(format, args...))
}

// queryStreamOptions reads the options from a URL, which may also have the page's own parameters.
func queryStreamOptions(r *http.Request, own ...string) (*apipb.StreamOptions, error) {
	if err := checkQuery(r, append(own, "network", "to", "since", "until", "results")...); err != nil {
		return nil, err
	}

	q := r.URL.Query()
	for _, name := range []string{"network", "since", "until", "results", "successful"} {
		if q.Has(name) && q.Get(name) == "" { // as in ?successful, or with a variable that is not set
			return nil, invalid("%s is empty: give it a value, or leave it out", name)
		}
	}

	to, toErr := queryHeight(r, "to")
	results, resultsErr := queryFlag(q, "results")
	if err := cmp.Or(toErr, resultsErr); err != nil {
		return nil, err
	}
	if q.Has("to") && to == 0 {
		return nil, invalid("to is %q: want a height from 1 on, or leave it out for a stream without an end", q.Get("to"))
	}

	return &apipb.StreamOptions{
		Network: q.Get("network"),
		To:      to,
		Since:   q.Get("since"),
		Until:   q.Get("until"),
		Results: results,
	}, nil
}
