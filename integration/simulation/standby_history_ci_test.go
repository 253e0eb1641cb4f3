//go:build ci

package simulation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/backup/archive"
	"warren/ctl/backup/standby"
)

// TestStandbyHistories follows a busy cluster through faults, and ends with a planned switch or, for even seeds, a forced take-over.
// Faults strike both sites, the line and the tools. SEED= is the first history, SEEDS= how many.
func TestStandbyHistories(t *testing.T) {
	first := number("SEED", 1)
	for seed := first; seed < first+number("SEEDS", 3); seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { synctest.Test(t, func(t *testing.T) { playStandby(t, uint64(seed)) }) })
	}
}

type standbyHistory struct {
	*sites
	*ledger
	rng *rand.Rand
	// settled is when the master was known to have a message's acknowledgement.
	settled map[int]time.Time
	// calm is when the last fault of the primary was over. A failover may bring back what was acknowledged before.
	calm time.Time
	// bounded: consumers hold messages of full queues at the take-over.
	bounded bool
}

func playStandby(t *testing.T, seed uint64) {
	rng := rand.New(rand.NewPCG(seed, 3))
	h := &standbyHistory{
		sites: twoSites(t, seed, 3, oneOf(rng, 1, 3, 3)), rng: rng, settled: map[int]time.Time{},
		ledger: &ledger{confirmed: map[int]time.Time{}, consumed: map[int]time.Time{}},
	}
	declareMoves(t, h.primary, oneOf(rng, mirrored, fewer), rng.IntN(2) == 0)
	h.publishJobs(t, h.primary.Nodes[0], 500)
	stopClients := h.startClients()
	defer stopClients()
	h.before = hesitant(fork(rng))
	kill := h.follow()
	h.awaitCut()
	for range 2 {
		h.disturb(h.primary, func() { time.Sleep(upTo(rng, time.Second)) })
		h.checkDirectory()
		if rng.IntN(3) == 0 {
			kill()
			kill = h.follow()
		}
		h.awaitCut()
		h.checkDirectory()
	}
	forced := seed%2 == 0
	time.Sleep(upTo(rng, 5*time.Second))
	h.bounded = seed%4 != 3
	if h.bounded {
		h.primary.overfill(h.primary.Nodes[rng.IntN(3)])
		h.awaitCut()
	}
	h.cutLine(forced)
	over := h.takeOver(forced)
	moment := over.Cut.Moment
	promised := h.promised(moment, time.Now())
	if over.Forced != forced {
		t.Fatalf("the take-over is %+v", over)
	} else if forced {
		promised = h.promised(moment, h.cutEnded(over.Cut))
		h.cutLine(false)
		h.await("the old cluster is sealed", func(r *standby.Record) bool { return r.Takeover.Fenced })
	}
	if h.primary.admits() {
		t.Error("the old cluster serves after the take-over")
	}
	stopClients()
	if h.bounded {
		h.target.Nodes[0].boundedHold(0, overfull)
	}
	if !forced {
		promised = h.promised(time.Now(), time.Now())
	}
	h.checkSettled(over.Cut)
	h.check(t, h.target, promised)
}

func (h *standbyHistory) startClients() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var clients sync.WaitGroup
	for _, work := range []func(*rabbit.Channel) error{
		h.publisher(ctx, fork(h.rng)), jobWorker(ctx, toWorkers, "doing"), jobWorker(ctx, "doing", toWorkers),
		func(ch *rabbit.Channel) error {
			return consumer(ctx, toBacklog, func(d rabbit.Delivery) error {
				time.Sleep(250 * time.Millisecond)
				number, _ := numberIn(d.Body)
				h.note(h.consumed, number)
				_ = d.Ack(false) // the next call fails, too
				_, err := ch.QueueDeclarePassive(toBacklog, true, false, false, false, nil)
				if err == nil {
					h.note(h.settled, number)
				}
				return err
			})(ch)
		},
	} {
		own := fork(h.rng)
		clients.Go(func() { keepWorking(ctx, h.primary, own, work) })
	}
	return func() { cancel(); clients.Wait() }
}

// disturb runs do under a fault of a cluster or, for the primary, of the line to it.
func (h *standbyHistory) disturb(c *Cluster, do func()) {
	rng := fork(h.rng)
	if c != h.primary || rng.IntN(3) > 0 {
		under(c, rng, 3*time.Second, do)
		if c == h.primary {
			h.calm = time.Now()
		}
		return
	}
	var running sync.WaitGroup
	running.Go(do)
	time.Sleep(upTo(rng, 3*time.Second))
	fault := oneOf(rng, Path{Cut: true}, Path{Refuse: true}, Path{Bandwidth: 20e3}, Path{Latency: 200 * time.Millisecond, Loss: 0.1})
	c.Note(fmt.Sprintf("the line is %+v", fault))
	c.changeLine(h.host, func(p *Path) { *p = fault })
	time.Sleep(upTo(rng, 8*time.Second))
	c.changeLine(h.host, func(p *Path) { *p = Path{Latency: 25 * time.Millisecond} })
	running.Wait()
}

// takeOver repeats the command until it has succeeded. The first attempts meet a fault, and may be killed.
func (h *standbyHistory) takeOver(forced bool) (over *standby.Takeover) {
	for attempt := 0; ; attempt++ {
		var err error
		var left atomic.Int64
		left.Store(1 + h.rng.Int64N(200))
		try := func() {
			over, err = h.promote(standby.PromoteOptions{Force: forced}, func(string, any) bool { return attempt < 3 && left.Add(-1) == 0 })
		}
		switch {
		case attempt >= 2:
			try()
		case forced || h.holding():
			h.disturb(h.target, try)
		default:
			h.disturb(oneOf(h.rng, h.primary, h.target), try)
		}
		h.primary.Note(fmt.Sprintf("promote: %v", err))
		if r, _ := standby.Read(h.dir); !forced && r.Takeover != nil && r.Takeover.Cut != nil && h.target.admits() && h.primary.admits() {
			h.t.Fatal("both sites serve")
		}
		if err == nil && len(over.Losses)+len(over.Drops) == 0 {
			return over
		}
		time.Sleep(2 * time.Second)
		if attempt == 20 {
			h.t.Fatalf("the take-over does not succeed: %+v, %v", over, err)
		}
	}
}

// holding reports whether the consumers of the bounded queues are still there. If a fault ended them, the queues would drop messages
// by their own rule, so the primary meets its faults only once it is sealed.
func (h *standbyHistory) holding() bool { return h.bounded && h.primary.admits() }

func (h *standbyHistory) cutEnded(cut *standby.Cut) time.Time {
	dir, err := archive.Open(h.dir)
	must(h.t, err)
	defer dir.Close()
	b, _, err := dir.Load(cut.Backup)
	must(h.t, err)
	if b.Finished.Before(cut.Moment) {
		return cut.Moment.Add(time.Second)
	}
	return b.Finished.Add(time.Second)
}

// checkDirectory holds the cut that a take-over would use now to the promise.
func (h *standbyHistory) checkDirectory() {
	dir, err := archive.Open(h.dir)
	must(h.t, err)
	defer dir.Close()
	r, err := standby.Read(h.dir)
	must(h.t, err)
	h.checkFiles(h.t, h.dir, r.Complete.Backup, h.promised(r.Complete.Moment, h.cutEnded(r.Complete)))
	h.checkSettled(r.Complete)
	status, err := standby.ReadStatus(h.dir)
	must(h.t, err)
	for _, kept := range status.Kept {
		if !kept.IsLoss() {
			h.t.Errorf("nobody purges or deletes, and yet the standby keeps %s", kept)
		}
	}
}

func (h *standbyHistory) checkSettled(cut *standby.Cut) {
	in := numbersInBackup(h.t, h.dir, cut.Backup)
	h.mu.Lock()
	defer h.mu.Unlock()
	for m, at := range h.settled {
		if in[m] && at.Before(cut.Moment) && h.consumed[m].After(h.calm.Add(time.Second)) {
			h.t.Errorf("message %d was acknowledged before the cut, and comes back", m)
		}
	}
}
