//go:build soak

package life

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"testing"
	"time"

	"warren/bench/proc"
	"warren/integration/cluster"
	"warren/integration/harness"
	"warren/integration/repository"
)

func TestMain(m *testing.M) { os.Exit(cluster.Main(m)) }

const (
	rateLimit = 50 // Mbit/s that each node may send to the others
	// patience bounds each wait for the cluster.
	patience = 5 * time.Minute
)

var nodes = []int{1, 2, 3}

// life is one run. Its methods belong to the test's goroutine.
type life struct {
	t         *record
	ctx       context.Context // ends at SIGINT or SIGTERM
	length    time.Duration
	oldQueues int

	c                 *cluster.Cluster
	network           *cluster.Namespaces
	limit             cluster.Filter
	volumes           map[int]*volume
	clock             *clock
	previous, current release

	clients *clients
	load    *load
	levels  levels // of the present round of faults
	faults  int
}

// TestLife lasts LIFE minutes (90), with LIFE_QUEUES queues of old messages (5000), and keeps its records in LIFE_DIR (bin/life).
// The replacement of the hosts and the audit follow after that time. A short life takes as long as its steps need.
func TestLife(t *testing.T) {
	l := prepare(t)
	began := time.Now()
	l.t.Logf("a life of %v begins on %s", l.length, proc.Hardware())
	l.beginOnPreviousRelease()
	l.roll(l.current)
	l.roll(l.previous)
	l.roll(l.current)
	l.play(spreadMasters)
	l.askDoctor("doctor-before-flag.json")
	l.play(fault{"the feature flag, and a crash", node(2), (*life).crashAfterFlag})
	l.play(fault{"the clock is corrected", nil, (*life).correctClock})
	l.t.Logf("the upgrade is complete")
	l.startBusyWorker()
	l.play(fault{"a queue is altered", nil, (*life).alterQueue})
	l.play(fault{"a queue is deleted and brought back", nil, (*life).deleteAndUndelete})

	if left := l.length/2 - time.Since(began); left > 0 {
		l.round("the rest of the first half", left)
	}
	third := l.round("the third quarter", l.length/4)
	fourth := l.round("the fourth quarter", l.length/4)

	l.compare(third, fourth)
	l.askDoctor("doctor.json")
	l.replaceHosts()
	l.askDoctor("doctor-after-replacements.json")
	l.audit()
	if l.limit.Dropped() == 0 {
		l.t.Errorf("no node has ever met its rate limit")
	}
	l.t.figure("%v with %d faults; the rate limit has dropped %d packets", time.Since(began).Round(time.Second), l.faults, l.limit.Dropped())
}

func prepare(t *testing.T) *life {
	ctx, stop := signal.NotifyContext(t.Context(), os.Interrupt, syscall.SIGTERM)
	t.Cleanup(stop)
	l := &life{
		t:         newRecord(t, cmp.Or(os.Getenv("LIFE_DIR"), repository.Path(t, "bin", "life"))),
		ctx:       ctx,
		length:    time.Duration(harness.Number(t, "LIFE", 90) * float64(time.Minute)),
		oldQueues: int(harness.Number(t, "LIFE_QUEUES", 5000)),
		volumes:   map[int]*volume{},
		levels:    levels{},
	}
	l.clock = newClock(l.t)
	l.buildReleases()
	slowVolume := cluster.Build(t, repository.Path(t), "./bench/slow-volume")
	for _, i := range nodes { // before the cluster, so that they outlast it
		l.volumes[i] = mountVolume(l.t, slowVolume)
	}
	l.c, l.network = cluster.PrepareApart(l.t, len(nodes), "warren.debug.listen = "+debugAddress)
	l.limit = l.network.Drop(cluster.AboveRate(rateLimit), allPaths)
	for _, i := range nodes {
		l.t.must(os.Symlink(l.volumes[i].data(), l.c.DataDir(i)))
		l.t.must(os.Symlink(l.t.create(fmt.Sprintf("rabbit%d.log", i)).Name(), l.c.LogFile(i)))
	}
	l.clients = newClients(ctx, l.t, l.c)
	return l
}

// sleep ends the test if that is interrupted.
func (l *life) sleep(d time.Duration) {
	if !pause(l.ctx, d) {
		l.t.Fatalf("the test was interrupted")
	}
}

// await waits until a check passes. If it never does, that is a finding, and the life goes on.
func (l *life) await(what string, check func() error) {
	began := time.Now()
	for err := check(); err != nil; err = check() {
		if time.Since(began) > patience {
			l.t.Errorf("not within %v: %s: %v", patience, what, err)
			return
		}
		l.sleep(time.Second + time.Since(began)/20)
	}
}

// pause reports whether the whole time has passed.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
