// Command suite runs the steps of scripts/test.sh, and says where their time goes.
//
// This program is for contributors. scripts/test.sh checks its arguments, and prepares its environment.
//
// The steps are divided into jobs, which share one queue, so no processor waits for the end of a step. The large jobs
// begin first. Each long test is a job of its own, and these fill the gaps.
//
//	packages.go  what the module's packages import, and which tests they have
//	changed.go   which of them a change affects
//	plan.go      the jobs of each step
//	jobs.go      how each kind of job runs; steps.sh has the steps that are scripts
//	events.go    the output of go test
//	queue.go     runs the jobs, and shows the progress
//	skips.go     the tests that have skipped themselves; elsewhere.txt has those that may
//	summary.go   the times and the failures
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"syscall"
)

// jobsPerProcessor is above one, since tests of real peers spend much of their time waiting.
const jobsPerProcessor = 2

func main() {
	var p planner
	flag.StringVar(&p.work, "work", "", "directory for the built tests")
	flag.BoolVar(&p.canDetectRaces, "race", true, "the race detector is available")
	since := flag.String("changed", "", "run what the changes since this commit affect, instead of steps")
	campaignLog := flag.String("campaign-log", "", "instead of steps, check this output of scripts/soak.sh for skipped tests; its arguments follow --")
	flag.Parse()

	if *campaignLog != "" {
		if err := checkCampaign(*campaignLog, flag.Arg(0)); err != nil {
			fmt.Fprintln(os.Stderr, "scripts/soak.sh:", err)
			os.Exit(1)
		}
		return
	}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	err := run(ctx, p, flag.Args(), *since)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "scripts/test.sh:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, p planner, steps []string, since string) (err error) {
	p.packages, err = listPackages(ctx)
	if err != nil {
		return err
	}

	jobs := p.ofSteps(steps)
	if since != "" {
		files, err := changedFiles(ctx, since)
		if err != nil {
			return err
		}
		fmt.Printf("files that have changed since %.8s: %d\n", since, len(files))
		jobs = p.ofChange(files)
	}
	if len(jobs) == 0 {
		return nil
	}

	results := runQueue(ctx, jobs, jobsPerProcessor*runtime.GOMAXPROCS(0), os.Stdout)
	if ctx.Err() != nil {
		return errors.New("interrupted")
	}

	failures := summarize(os.Stdout, results)
	unexcused := unexcusedSkips(results, parseExcuses(elsewhere))
	return errors.Join(failures, reportSkips(os.Stdout, unexcused, os.Getenv("CI") != ""))
}

// checkCampaign reports the tests that have skipped themselves in a campaign.
func checkCampaign(log, option string) error {
	output, err := os.ReadFile(log)
	if err != nil {
		return err
	}

	unexcused := unexcusedSkipsOfCampaign(option, string(output), parseExcuses(elsewhere))
	return reportSkips(os.Stdout, unexcused, os.Getenv("CI") != "")
}
