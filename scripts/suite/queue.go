package main

import (
	"context"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

// runQueue runs the jobs in their order, some at once, and continues after failures. Each line of progress is one write
// to out, which must allow concurrent ones.
func runQueue(ctx context.Context, jobs []job, atOnce int, out io.Writer) []*result {
	var (
		results  []*result
		finished atomic.Int64
		workers  errgroup.Group
	)
	workers.SetLimit(atOnce)

	for _, j := range jobs {
		r := &result{job: j}
		results = append(results, r)

		workers.Go(func() error {
			begun := time.Now()
			j.run(ctx, r, out)
			r.took = time.Since(begun)
			if ctx.Err() != nil {
				return nil
			}

			if r.verdict != failed {
				r.output.Reset()
			}
			fmt.Fprintf(out, "%s%-9s %-7v %6.1f s  %s (job %d of %d, %.1f s of processor time)\n",
				&r.output, r.step, r.verdict, r.took.Seconds(), r.name, finished.Add(1), len(jobs), r.processor.Seconds())
			return nil
		})
	}
	_ = workers.Wait() // the results have the failures
	return results
}
