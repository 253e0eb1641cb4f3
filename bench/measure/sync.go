package measure

import (
	"context"
	"errors"
	"fmt"
	"time"

	"warren/bench/load"
	"warren/bench/load/hist"
)

// The values of Params.Strategy, which say how a queue's mirrors are synchronised in a measurement.
const (
	StrategyDefault  = ""         // the broker's default
	StrategyBlocking = "blocking" // this and the next are values of Warren's ha-sync-strategy
	StrategyOnline   = "online"
	// StrategyDelta is not a policy value. A mirror's node is killed and returns with its data, so that it needs only what it has missed;
	// see measureReturn.
	StrategyDelta = "delta"
)

const (
	syncPolicy   = "bench-sync"
	fillWindow   = 2000
	sidePrefetch = 50
	fillLimit    = 10 * time.Minute
	listedPoll   = 100 * time.Millisecond // adds to the measured time of a return, but polling more often would disturb it
)

// ErrNotSynced means that the broker reported a queue as synchronised although it is not.
var ErrNotSynced = errors.New("the queue is not synchronised though the broker said so")

// ErrNothingToSync means that the mirrors were synchronised before the measurement began.
var ErrNothingToSync = errors.New("the mirrors were synchronised already")

// Beside holds the latencies and rates that the clients of one queue saw before and during a synchronisation.
type Beside struct {
	ConfirmBefore Latency `json:"confirm_before"`
	ConfirmDuring Latency `json:"confirm_during"`
	// DeliverBefore and DeliverDuring depend on the queue. The queue that is synchronised is never empty, so they run from an
	// acknowledgement to the delivery that it allows. The neighbour, a second queue, has no backlog, so they run from when a message was
	// due to its delivery.
	DeliverBefore   Latency `json:"deliver_before"`
	DeliverDuring   Latency `json:"deliver_during"`
	ConfirmedBefore float64 `json:"confirmed_per_s_before"`
	ConfirmedDuring float64 `json:"confirmed_per_s_during"`
	ConfirmSeries   []Point `json:"confirm_series,omitempty"`
	DeliverSeries   []Point `json:"deliver_series,omitempty"`
}

// Sync holds the duration and cost of one synchronisation of a queue's mirrors.
type Sync struct {
	Depth       int       `json:"depth"`
	Mirrors     int       `json:"mirrors"`
	Seconds     float64   `json:"seconds"`
	Listed      float64   `json:"listed_s"`       // seconds until the list of queues showed the result, too
	PerSec      float64   `json:"messages_per_s"` // Depth divided by Seconds, to all mirrors at once
	MBPerSec    float64   `json:"mb_per_s"`
	BeganAt     float64   `json:"began_at_s"` // on the time axis of the latency series
	EndedAt     float64   `json:"ended_at_s"`
	Queue       Beside    `json:"queue"`
	Neighbour   Beside    `json:"neighbour"`
	CPUSeconds  float64   `json:"cpu_seconds"` // of all nodes while it lasted
	NodeCPU     []float64 `json:"node_cpu_seconds,omitempty"`
	NodeMB      []float64 `json:"node_peak_mb,omitempty"`
	MB          float64   `json:"nodes_peak_mb,omitempty"` // of all nodes together
	Proved      bool      `json:"proved"`
	ProvedCount uint64    `json:"proved_count,omitempty"` // messages that the promoted mirror had
}

// side is the paced publisher and consumer that use one queue while a synchronisation is measured.
type side struct {
	p *load.Publisher
	c *load.Consumer

	endToEnd bool

	confirms, waits *hist.Hist // latencies before the synchronisation
	rate            float64
	during          *hist.Hist // confirm latencies during it
	since           time.Time
	confirmed       uint64
}

// startSide starts the publisher and the consumer of a queue. If the queue has a backlog, the consumer is paced, and its wait for each
// delivery is measured. Otherwise the latency is measured from end to end, because a consumer's wait would only show the publisher's pace.
func startSide(g *load.Group, t Target, q queue, p Params, connect string, backlog bool) *side {
	addresses := uris(t, q, connect)
	s := &side{since: time.Now(), endToEnd: !backlog}
	cfg := load.ConsumerConfig{URIs: addresses, Library: p.Library, Queue: q.name, Prefetch: sidePrefetch, AckEvery: 1}
	if backlog {
		cfg.Rate = p.SideRate
	}
	s.c = g.Consume(cfg)
	s.p = g.Publish(load.PublisherConfig{
		URIs: addresses, Library: p.Library, Queue: q.name,
		Size: p.Size, Persistent: p.Persistent, Window: max(1, int(p.SideRate)*60), Rate: p.SideRate,
	})
	return s
}

// cut returns the figures since the last cut, and starts again.
func (s *side) cut() (confirms, waits *hist.Hist, rate float64) {
	now, n := time.Now(), s.p.Book().Counts().Confirmed
	rate = float64(n-s.confirmed) / now.Sub(s.since).Seconds()
	s.since, s.confirmed = now, n
	endToEnd, waits := s.c.Cut()
	if s.endToEnd {
		waits = endToEnd
	}
	return s.p.Cut(), waits, rate
}

func (s *side) before() { s.confirms, s.waits, s.rate = s.cut() }

func (s *side) after() Beside {
	confirms, waits, rate := s.cut()
	s.during = confirms
	return Beside{
		ConfirmBefore: latency(s.confirms), DeliverBefore: latency(s.waits), DeliverDuring: latency(waits),
		ConfirmedBefore: s.rate, ConfirmedDuring: rate,
	}
}

// complete adds what is known once the clients have ended. Confirms that were outstanding at the end of the synchronisation
// count as well: they have waited longest.
func (b *Beside) complete(s *side) {
	s.during.Add(s.p.Cut())
	b.ConfirmDuring = latency(s.during)
	b.ConfirmSeries, b.DeliverSeries = points(s.p.Series()), points(s.c.Series())
}

// sides are the clients of the queue that is synchronised and of its neighbour, a second queue that shows the effect on other queues.
type sides struct{ own, neighbour *side }

// startSides starts the clients of queues[0] and of its neighbour queues[1].
func startSides(g *load.Group, t Target, queues []queue, p Params, connect string) sides {
	return sides{startSide(g, t, queues[0], p, connect, true), startSide(g, t, queues[1], p, connect, false)}
}

func (b sides) cut() {
	b.own.cut()
	b.neighbour.cut()
}

// warmUp lets the clients run, and keeps what they saw in the second half as the figures before the synchronisation.
func (b sides) warmUp(ctx context.Context, g *load.Group, d time.Duration) error {
	if err := g.Run(ctx, d/2); err != nil {
		return err
	}
	b.cut()
	if err := g.Run(ctx, d/2); err != nil {
		return err
	}
	b.own.before()
	b.neighbour.before()
	return nil
}

// end ends the clients, and writes into s what they saw since the last cut.
func (b sides) end(ctx context.Context, g *load.Group, s *Sync) error {
	s.Queue, s.Neighbour = b.own.after(), b.neighbour.after()
	if err := g.StopPublishers(ctx, settleLimit); err != nil {
		return err
	}
	for _, c := range []*load.Consumer{b.own.c, b.neighbour.c} {
		c.Stop()
		<-c.Done()
	}
	s.Queue.complete(b.own)
	s.Neighbour.complete(b.neighbour)
	return nil
}

// SyncRun measures one synchronisation of a new [Backlog], and then verifies its messages. With StrategyDelta, it does not kill the master
// for that. It can fail with ErrNotSynced, ErrNothingToSync, load.ErrLost or peer.ErrUnsupported.
func SyncRun(ctx context.Context, t Target, p Params) (_ *Result, err error) {
	verified := p
	verified.Prove = p.Prove && p.Strategy != StrategyDelta
	b, err := NewBacklog(ctx, t, verified)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, b.Close(ctx)) }()
	r, err := b.Run(ctx, p)
	if err != nil {
		return nil, err
	}
	if r.Sync.ProvedCount, err = b.Verify(ctx); err != nil {
		return nil, err
	}
	r.Sync.Proved, r.Counts = verified.Prove, b.group.Counts()
	return r, nil
}

// fillQueue declares the queue, fills it, and declares its neighbour, which has synchronised mirrors from the start.
func fillQueue(ctx context.Context, g *load.Group, t Target, p Params) ([]queue, error) {
	q := queue{name: namePrefix + "sync.1"}
	if err := declare(t.Cluster.Nodes()[0].URI, q.name, Plain); err != nil {
		return nil, err
	}
	queues := []queue{q}
	if err := fill(ctx, g, t, q, p); err != nil {
		return queues, err
	}
	others, err := prepare(ctx, t, "neighbour", 1)
	return append(queues, others...), err
}

// fill publishes p.Depth messages, and waits for their confirms.
func fill(ctx context.Context, g *load.Group, t Target, q queue, p Params) error {
	f := g.Publish(load.PublisherConfig{
		URIs: uris(t, q, ConnectMaster), Queue: q.name, Size: p.Size, Persistent: p.Persistent, Window: fillWindow, Messages: uint64(p.Depth),
	})
	ctx, cancel := context.WithTimeout(ctx, fillLimit)
	defer cancel()
	select {
	case <-f.Done():
	case <-ctx.Done():
		return fmt.Errorf("fill %q: %w", q.name, ctx.Err())
	}
	if f.Err() != nil {
		return f.Err()
	}
	if n := f.Book().Counts().Confirmed; n != uint64(p.Depth) {
		return fmt.Errorf("fill %q: %d of %d were confirmed: %w", q.name, n, p.Depth, load.ErrClaim)
	}
	return nil
}

// synchronise waits for the queue's new mirrors and synchronises them. cut is called just before.
func synchronise(ctx context.Context, g *load.Group, t Target, p Params, name string, cut func()) (*Sync, error) {
	want := len(t.Cluster.Nodes()) - 1
	if err := awaitMirrors(ctx, t, name, want); err != nil {
		return nil, err
	}
	watch, err := t.watch()
	if err != nil {
		return nil, err
	}
	cut()
	began, ended, syncErr := t.Cluster.Sync(ctx, name)
	usage, err := watch.Stop()
	if err := errors.Join(syncErr, err); err != nil {
		return nil, err
	}
	// The latency of a client that was blocked during the synchronisation is recorded only just afterwards.
	if err := g.Run(ctx, p.tail()); err != nil {
		return nil, err
	}
	listed, err := awaitListed(ctx, t, name, want)
	if err != nil {
		return nil, err
	}
	s := &Sync{Depth: p.Depth, Mirrors: want, Seconds: ended.Sub(began).Seconds(), CPUSeconds: usage.Total().Seconds()}
	s.MB = float64(usage.SumPeak) / 1e6
	for i, c := range usage.CPU {
		s.NodeCPU, s.NodeMB = append(s.NodeCPU, c.Seconds()), append(s.NodeMB, float64(usage.PeakRSS[i])/1e6)
	}
	s.Listed = listed.Sub(began).Seconds()
	s.PerSec = float64(p.Depth) / s.Seconds
	s.MBPerSec = s.PerSec * float64(p.Size) / 1e6
	s.BeganAt, s.EndedAt = began.Sub(g.Origin).Seconds(), ended.Sub(g.Origin).Seconds()
	return s, nil
}

// awaitListed waits until all mirrors are listed as synchronised, or fails with ErrNotSynced. With RabbitMQ, that can take seconds after
// the master has finished.
func awaitListed(ctx context.Context, t Target, name string, want int) (time.Time, error) {
	end := time.Now().Add(t.listLimit())
	for {
		q, err := t.Cluster.Queue(ctx, name)
		now := time.Now()
		if err != nil {
			return now, err
		}
		if len(q.Mirrors) == want && len(q.Synced) == want {
			return now, nil
		}
		if now.After(end) {
			return now, fmt.Errorf("queue %q has %d mirrors and %d of them synchronised after its synchronisation, of %d: %w",
				name, len(q.Mirrors), len(q.Synced), want, ErrNotSynced)
		}
		select {
		case <-ctx.Done():
			return now, fmt.Errorf("wait until the %d mirrors of %q are synchronised (%d are, of %d): %w", want, name, len(q.Synced),
				len(q.Mirrors), ctx.Err())
		case <-time.After(listedPoll):
		}
	}
}

func definition(p Params) string {
	def := `{"ha-mode":"all","ha-sync-mode":"manual"`
	if p.BatchSize > 0 {
		def += fmt.Sprintf(`,"ha-sync-batch-size":%d`, p.BatchSize)
	}
	if p.Strategy != StrategyDefault {
		def += fmt.Sprintf(`,"ha-sync-strategy":%q`, p.Strategy)
	}
	return def + "}"
}

// awaitMirrors waits until the queue has want mirrors. It fails with ErrNothingToSync if one is already synchronised.
func awaitMirrors(ctx context.Context, t Target, name string, want int) error {
	ctx, cancel := context.WithTimeout(ctx, readyLimit)
	defer cancel()
	for {
		q, err := t.Cluster.Queue(ctx, name)
		if err != nil {
			return err
		}
		if len(q.Synced) > 0 {
			return fmt.Errorf("queue %q, %d mirrors: %w", name, len(q.Synced), ErrNothingToSync)
		}
		if len(q.Mirrors) == want {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("queue %q has %d mirrors, not %d: %w", name, len(q.Mirrors), want, ctx.Err())
		case <-time.After(readyPoll):
		}
	}
}

// verifyMessages checks that the queues have every confirmed message by consuming them, and returns how many the first queue had. With p.Prove
// it first kills the node of that queue's master, so that a mirror must have them all. It can fail with ErrNotSynced or load.ErrLost.
func verifyMessages(ctx context.Context, g *load.Group, t Target, p Params, queues []queue) (_ uint64, err error) {
	if p.Prove {
		if _, err := t.Cluster.Kill(ctx, queues[0].node); err != nil {
			return 0, err
		}
		defer func() { err = errors.Join(err, t.Cluster.StartNode(ctx, queues[0].node)) }()
	}
	var consumers []*load.Consumer
	for _, q := range queues {
		consumers = append(consumers, g.Consume(drainer(t, q, ConnectOther)))
	}
	err = g.Drain(ctx, p.Idle)
	if p.Prove && errors.Is(err, load.ErrLost) {
		err = fmt.Errorf("the promoted mirror lacks messages: %w: %w", ErrNotSynced, err)
	}
	for _, c := range consumers {
		c.Stop()
		<-c.Done()
		err = errors.Join(err, c.Err())
	}
	return consumers[0].News(), err
}
