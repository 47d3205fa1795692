package check

import (
	"context"
	"math"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/api/apipb"
	"grapevine/chain"
	"grapevine/internal/machine/memory"
	"grapevine/internal/p2p/address"
	"grapevine/internal/p2p/reach"
	"grapevine/internal/test/testkit"
	"grapevine/node"
)

func TestLimitsOfTheProcessAreNamed(t *testing.T) {
	group := func(name, content string) func(*process) {
		return func(p *process) {
			dir := t.TempDir()
			testkit.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(content+"\n"), 0o600))
			p.applyControlGroup(dir)
		}
	}
	limits := func(present, followed memory.Limit) func(*process) { // in MiB
		return func(p *process) { p.limit, p.followed, p.knowsBoth = present<<20, followed<<20, true }
	}
	for _, c := range []struct {
		level  Level
		text   string
		change func(*process)
	}{
		{OK, "30 of 4096", group("cpu.max", "max 100000")},
		{Warn, "5 % of a processor", group("cpu.max", "5000 100000")},
		{Warn, "is below 256 MiB", limits(160, 160)},
		{Warn, "short of memory", func(p *process) { p.memory, p.limit = 500<<20, 512<<20 }},
		{OK, "0 of 512 MiB of memory", limits(512, 512)},
		{OK, "0 MiB of memory", limits(0, 0)},
		{Warn, "follows a memory limit of 2048 MiB, but has a memory limit of 384 MiB", limits(384, 2048)},
		{Warn, "follows no memory limit", limits(384, 0)},
		{Warn, "but has no memory limit", limits(0, 384)},
		{OK, "0 of 1024 MiB of memory", limits(1024, 0)},
		{OK, "0 of 384 MiB of memory", func(p *process) { p.limit = 384 << 20 }}, // its status is unknown
		{Warn, "pool_max_bytes", func(p *process) { p.limit, p.poolBytes = 256<<20, 256<<20 }},
		{Fail, "suspended", group("cgroup.freeze", "1")},
		{Fail, "used up", func(p *process) { p.descriptors = 4090 }},
	} {
		none := math.Inf(1)
		p := process{descriptors: 30, maxDescriptors: 4096, maxFileSize: none, maxCores: none}
		c.change(&p)
		wantLine(t, p.judge(), c.level, c.text)
	}
}

func TestRoutesAndNamesExplainAFailedVisit(t *testing.T) {
	ip := netip.MustParseAddr("192.0.2.7")
	for want, route := range map[string]address.Route{
		"into its bridge docker0":    {Interface: "docker0", Use: address.Bridge},
		"has no route to 192.0.2.7":  {IsMissing: true},
		"/etc/hosts gives 192.0.2.7": {Interface: "eth0"},
	} {
		s := healthySurvey()
		s.targets[0].attempts = []reach.Attempt{{Addr: "/dns/a.example/tcp/9701", Dialled: "/ip4/192.0.2.7/tcp/9701", Outcome: reach.NoRoute}}
		s.local = localWays{routes: map[netip.Addr]address.Route{ip: route}, hosts: "192.0.2.7 a.example # old\n"}
		wantLine(t, s.judge(), Fail, want)
	}
}

func TestSettingWithAWrongUnitIsNamed(t *testing.T) {
	p := Peer{Config: node.Config{Key: key(0)}}
	s := state{rules: chain.FromGenesis(newGenesis("trade"))}
	p.Cutter.Timeout = 50 * time.Millisecond
	wantNoAlarm(t, checkSettings(p, s))

	p.Cutter.Timeout = 50 * time.Second
	wantLine(t, checkSettings(p, s), Warn, "block_timeout = 50s")
}

func TestTransactionsThatGetNoBlockAreNamed(t *testing.T) {
	for delay, level := range map[time.Duration]Level{maxWait / 2: OK, 2 * maxWait: Warn} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			read := func(context.Context) (*apipb.GetStatusResponse, error) {
				return &apipb.GetStatusResponse{PoolTxs: 1, Height: uint64(time.Since(began) / delay)}, nil
			}
			wantLine(t, awaitProgress(t.Context(), testkit.Must(read(t.Context())), maxWait, read), level, "pending")
		})
	}
}
