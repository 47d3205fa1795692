package logwatch

import (
	"context"
	"fmt"
	"io"

	"grapevine/testnet/local"
)

// LogsConfig configures PrintLogs.
type LogsConfig struct {
	Out    io.Writer
	Paint  Painter
	Only   []int // the peers whose logs are printed; none: all
	App    bool  // print the applications' output instead
	Filter Filter
	Tail   int  // how many existing lines of each log are printed, of those that pass the filter; negative: all
	Follow bool // continue until the context ends
}

// PrintLogs prints the selected lines of the logs of the testnet n in dir, merged by time.
func PrintLogs(ctx context.Context, dir string, n *local.Network, cfg LogsConfig) error {
	p := &logPrinter{cfg: cfg, logs: merger{dir: dir, only: cfg.Only, app: cfg.App, filter: cfg.Filter}}
	p.logs.use(n)
	isLastRead := !cfg.Follow
	if err := p.logs.seekTail(cfg.Tail, isLastRead); err != nil {
		return err
	}

	poll := func() error { return p.logs.read(ctx, isLastRead, p.print) }
	if cfg.Follow {
		return p.logs.follow(ctx, nil, cfg.Out, poll)
	}
	return poll()
}

// logPrinter prints lines with their attributes, and a heading for each day.
type logPrinter struct {
	cfg  LogsConfig
	logs merger
	day  string // the last heading
}

func (p *logPrinter) print(e *entry) error {
	paint := p.cfg.Paint
	if e.isPlain {
		_, err := fmt.Fprintf(p.cfg.Out, "%s  %s\n", paint.name(e.peer), printable(string(e.raw)))
		return err
	}

	if day := e.Time.Local().Format("(2006-01-02, times are UTC-07:00)"); day != p.day {
		p.day = day
		fmt.Fprintln(p.cfg.Out, day)
	}
	if e.action != nil {
		_, err := fmt.Fprintln(p.cfg.Out, paint.action(e))
		return err
	}

	level := printable(e.Level)
	if e.isSevere() {
		level = paint(red, level)
	}
	_, err := fmt.Fprintf(p.cfg.Out, "%s%s %s\n", paint.head(e), level, e.message(p.logs.numbers))
	return err
}
