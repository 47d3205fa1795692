package dissemination

import (
	"bytes"
	"log/slog"
	"regexp"
	"sync"
	"testing"
	"time"

	"grapevine/dissemination/fresh"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// recordedLog keeps the lines of a logger.
type recordedLog struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *recordedLog) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(line)
}

func (l *recordedLog) want(t *testing.T, count int, pattern string) {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()

	got := len(regexp.MustCompile(pattern).FindAll(l.text.Bytes(), -1))
	if got != count {
		t.Errorf("%d lines match %s, want %d:\n%s", got, pattern, count, &l.text)
	}
}

func runWithLog(t *testing.T, logGossip bool, test func(d *harness, log *recordedLog)) {
	log := &recordedLog{}
	cfg := harnessConfig{seed: 1, logger: slog.New(slog.NewTextHandler(log, nil)), logGossip: logGossip}
	runHarnessWith(t, cfg, func(d *harness) { test(d, log) })
}

func TestGossipIsLoggedOnlyOnRequest(t *testing.T) {
	for logGossip, lines := range map[bool]int{false: 0, true: 1} {
		runWithLog(t, logGossip, func(d *harness, log *recordedLog) {
			b := d.block(d.txsOfSize(1, 200))
			d.receive("a", announce(b))
			d.receive("b", announce(b))
			d.receive("c", &message.Pull{Upto: 9, Headers: true}) // its answer is no push

			log.want(t, lines, `"block pushed"`)
			log.want(t, lines, `"block pushed" height=1 id=\w{8} to="\[(b c|c b)\]"`)
			log.want(t, lines, `"duplicate push"`)
			log.want(t, lines, `"duplicate push" height=1 id=\w{8} from=b`)
		})
	}
}

// awaitPull returns the neighbour that gets the next pull.
func (d *harness) awaitPull() wire.PeerID {
	d.t.Helper()
	timeout := time.After(2 * fresh.DefaultPullEvery) // virtual
	for {
		select {
		case s := <-d.sent:
			if _, isPull := s.msg.(*message.Pull); isPull {
				d.settle()
				return s.to
			}
		case <-timeout:
			d.t.Fatal("no pull is sent")
		}
	}
}

func TestGossipLogHasPullsWithReasonDigestAndAnswer(t *testing.T) {
	runWithLog(t, true, func(d *harness, log *recordedLog) {
		asked := d.awaitPull()
		d.receive(asked, &message.Tip{})
		d.receive(asked, &message.Tip{}) // unrequested
		log.want(t, 1, `"pull sent" to=`+string(asked)+` reason=periodic tip=0 known=\[\]`)
		log.want(t, 1, `"pull found nothing" from=`+string(asked))

		d.receive("a", &message.Tip{Height: 1})
		answer := announce(d.block(d.txsOfSize(1, 200)))
		answer.Pulled = true
		d.receive(d.awaitPull(), answer)
		log.want(t, 1, `"pull sent" to=a reason=gap tip=0`)
		log.want(t, 1, `"pull answered" from=a height=1 id=\w{8} duplicate=false`)

		d.driver.PullFromAll()
		d.settle()
		log.want(t, 3, `reason=ordering tip=0 known=\[1\]`)
	})
}

func TestGossipLogTakesNoPollForAPull(t *testing.T) {
	runWithLog(t, true, func(d *harness, log *recordedLog) {
		d.driver.inLoop(func(l *loop, now time.Time) {
			l.core.Poll(now)
			l.core.PullFrom(now, "a")
		})

		d.receive("a", &message.Tip{})
		log.want(t, 1, `"pull sent"`)
		log.want(t, 0, `"pull found nothing"`)

		d.receive("a", &message.Tip{})
		log.want(t, 1, `"pull found nothing"`)
	})
}
