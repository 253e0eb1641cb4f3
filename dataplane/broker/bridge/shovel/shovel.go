package shovel

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"warren/dataplane/broker/bridge"
	"warren/dataplane/broker/bridge/transfer"
	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/dataplane/message/property"
	"warren/dataplane/stream"
	"warren/metadata/base/clock"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// This file turns a shovel's definition into a bridge.Job, and runs one attempt of the shovel: it connects both ends, and lets a
// bridge.Flow move the messages. WholeQueue stands for src-delete-after = queue-length, with which a shovel ends after as many messages as
// its source queue had at the start.

// Config is what shovels need of their node.
type Config struct {
	Dialer bridge.Dialer
	// Cluster is the cluster's name, for the header x-shovelled.
	Cluster string
	// OwnSite is the site that a new shovel gets (state.OwnSite). An existing shovel may have another.
	OwnSite string
	// Remove deletes the runtime parameter of a shovel that has finished.
	Remove func(context.Context, *state.Parameter) error
	// TakeoverDelay is how long a node that was declared down may still be running a shovel.
	TakeoverDelay time.Duration
	// Find returns the present parameter of a shovel; nil if there is none.
	Find func(vhost, name string) *state.Parameter
	// View reads the metadata: sites, and the queues of sources in this cluster.
	View func(func(*state.State))
	// RecordProgress replicates a shovel's progress.
	RecordProgress bridge.ProgressRecorder
	// Started holds the state that survives the replacement of a job.
	Started *StartedShovels
	Sources bridge.Sources
	// Offsets keep the positions of static shovels. It may be nil.
	Offsets *OffsetStore
	// Clock provides the timestamps for messages. If it is nil, the machine's clock is used.
	Clock clock.Source
}

func (c Config) now() clock.Real {
	if c.Clock == nil {
		return clock.RealOf(time.Now())
	}
	return clock.Read(c.Clock).Real
}

// A dynamic shovel is defined by a runtime parameter, and a static one by a node's configuration file.
const (
	Dynamic = "dynamic"
	Static  = "static"
)

// A shovel with src-delete-after = queue-length ends early when it has been idle for drainedAfter and the queue is empty. After a failure
// it waits for drainedAfterFailure, because the source may take that long to requeue the messages of the last connection.
const (
	drainedAfter        = 2 * time.Second
	drainedAfterFailure = 2 * time.Minute
)

// Definition is a shovel's settings and type. It is the Details of the shovel's bridge.Job, and so appears in its status.
type Definition struct {
	parameter.Shovel
	Type string
}

// Job returns the job that runs the shovel of a runtime parameter.
func (c Config) Job(p *state.Parameter) bridge.Job {
	j := bridge.Job{
		Key: bridge.Key{Kind: parameter.ComponentShovel, VHost: p.Vhost, Name: p.Name}, Version: fmt.Sprint(p.Version, " ", p.Term),
		Done: func(ctx context.Context) error { return c.Remove(ctx, p) },
	}
	// The job first waits for TakeoverDelay if its last node was declared down and may still be running the shovel.
	j = j.WithHistory(p, c.TakeoverDelay, c.RecordProgress)
	settings, err := parameter.ParseShovel(p.Value)
	if err != nil { // a newer version may have accepted it
		j.Run = func(context.Context, *bridge.Progress) error {
			return fmt.Errorf("this version cannot read the shovel: %w", err)
		}
		return j
	}
	s := shovel{Config: c, Definition: Definition{settings, Dynamic}, key: j.Key, site: bridge.NewSite(p, c.Cluster)}
	if settings.Source.Exchange != nil {
		j.Clean = (&cleaner{shovel: s}).clean
	}
	s.position = &position{note: func(ctx context.Context, at state.Position) error {
		n := bridge.NewProgressNote(p)
		n.Position = &at
		return c.RecordProgress(ctx, n)
	}}
	s.position.assignment = assignment{j.Key, p.Term}
	// A term that began after the definition's version means that another node has run this shovel before.
	j = withRunFunc(j, s, p.Term > p.Version || p.PreviousRunnerMayRun)
	// The job records its source in the metadata before it runs, so that a queue that it leaves there can be cleaned up; see EndedJobs.
	return c.Sources.Record(j, p, state.JobSource{Value: p.Value}, func(s *state.State) bool {
		now, exists := s.Parameter(p.Vhost, p.Component, p.Name)
		return exists && now.Value == p.Value
	})
}

// EndedJobs returns the jobs of a parameter's earlier values, which may have left a queue at their source.
func (c Config) EndedJobs(p *state.Parameter) (jobs []bridge.Job) {
	for _, source := range p.Sources {
		if earlier := *p; source.Value != p.Value {
			earlier.Value = source.Value
			jobs = append(jobs, c.Job(&earlier))
		}
	}
	return jobs
}

// StaticJob is a shovel of the configuration file. As in RabbitMQ, each node that has it runs it.
func (c Config) StaticJob(s parameter.StaticShovel) bridge.Job {
	j := bridge.Job{Key: bridge.Key{Kind: parameter.ComponentShovel, Name: s.Name}, Done: func(context.Context) error { return nil }}
	first := shovel{Config: c, Definition: Definition{s.Shovel, Static}, key: j.Key, position: &position{}}
	first.site = bridge.NewSite(&state.Parameter{}, "")
	if c.Offsets != nil {
		first.position.note = func(_ context.Context, at state.Position) error { return c.Offsets.write(s.Name, at) }
	}
	return withRunFunc(j, first, false)
}

// withRunFunc sets a job's Run, in which each attempt begins as a copy of first. takenOver says that another node has run the job before.
func withRunFunc(j bridge.Job, first shovel, takenOver bool) bridge.Job {
	settings := first.Definition
	j.Retry, j.Details = settings.ReconnectDelay, settings
	counted := &count{left: settings.Count, known: !settings.WholeQueue, most: math.MaxInt64, mayBeTooLow: takenOver}
	first.count, first.sizes = counted, &bridge.SizeEstimator{}
	attempts := 0
	// lost is the last connection that may still hold unacknowledged messages at the source. The queue's length leaves those messages out.
	var lost bridge.LostConnection
	if takenOver {
		lost = bridge.LostConnection{At: time.Now(), Grace: j.StartDelay}
	}
	j.Run = func(ctx context.Context, progress *bridge.Progress) error {
		s := first
		s.progress, s.attempt = progress, attempts
		if attempts == 0 {
			for _, note := range s.Sections.Ineffective() {
				progress.Warn("shovel has a setting without effect", errors.New(note))
			}
			if s.Type == Static && s.Source.Queue != nil {
				s.loadOffset()
			}
			// A shovel that has counted before, ahead of an edit or of a period without a majority, is treated as taken over.
			if settings.WholeQueue && s.Type == Dynamic && s.Started.hasCountedBefore(s.position.assignment, s.Find) {
				counted.mayBeTooLow, takenOver, lost.At = true, true, time.Now()
			}
		}
		attempts++
		err := s.run(ctx)
		if err == nil && settings.WholeQueue && counted.mayBeTooLow {
			err = s.awaitRequeues(ctx, lost)
		}
		// If the count may have been too low, the queue is counted and moved once more.
		if err == nil && settings.WholeQueue && counted.mayBeTooLow && !counted.awaitedCopies {
			*counted = (count{most: int64(attempts * settings.Prefetch)}) // each attempt may have held one prefetch
			if takenOver {
				counted.most = math.MaxInt64 // any number of nodes may have held a prefetch each
			}
			err = s.run(ctx)
		}
		for err == nil && counted.awaitedCopies {
			*counted = count{most: math.MaxInt64}
			err = s.run(ctx)
		}
		if err != nil && counted.known {
			counted.mayBeTooLow = true
			if s.from != nil { // an attempt that did not reach the source has taken nothing
				lost.At = time.Now()
			}
		}
		return err
	}
	return j
}

// count is how many messages are left to move, over all attempts of this node.
type count struct {
	left  int64 // negative: no limit
	known bool  // if false, left is yet to be taken from the queue's length, up to most
	most  int64
	// mayBeTooLow is set if the count may be too low, so that the queue is counted once more at the end. The queue's length leaves out the
	// messages that the previous node still held, and after a failure, messages whose acknowledgements were lost are counted twice.
	mayBeTooLow bool
	// awaitedCopies is set if the queue has awaited lost messages from another copy since it was counted. It is counted again when they are back.
	awaitedCopies bool
}

// setFromLength takes the count from the length of the source queue, if that is still to be done.
func (c *count) setFromLength(q door.QueueInfo) {
	if !c.known {
		c.left, c.known = min(int64(q.Messages), c.most), true
	}
}

func (c *count) reached() bool { return c.known && c.left == 0 }

// shovel is the state of one attempt to run a shovel.
type shovel struct {
	Config
	Definition
	key        bridge.Key
	site       *bridge.Site // stands for this cluster in the name of a buffer at another broker
	progress   *bridge.Progress
	attempt    int
	count      *count
	position   *position
	sizes      *bridge.SizeEstimator
	cursor     *streamCursor // nil unless the source is a stream
	from, to   *bridge.Connection
	receiver   *bridge.Receiver // replaces from for a source of AMQP 1.0
	sender     *bridge.Sender   // replaces to for a destination of AMQP 1.0
	properties property.List    // the properties that override those of the messages
	kept       func()           // called when a run begins to keep unroutable messages; it may be nil
}

// run makes one attempt. It connects to the source, and moves the messages of its address (AMQP 1.0), exchange or queue.
func (s *shovel) run(ctx context.Context) (err error) {
	if s.properties, err = property.FromMap(bridge.Table(s.Properties)); err != nil {
		return fmt.Errorf("dest-publish-properties: %w", err)
	}
	if s.Source.Address != "" {
		return s.followAddress(ctx)
	}
	if s.from, err = s.dial(ctx, s.Source.URIs); err != nil {
		return fmt.Errorf("source: %w", err)
	}
	defer s.from.Close()
	defer s.closeDestination()
	s.loadPosition()
	if s.Source.Queue == nil {
		if s.countsMessages() {
			defer s.keepReplicated(ctx)() // replicates the shovel's position until the attempt ends
		}
		return s.followExchange(ctx)
	}
	return s.followQueue(ctx)
}

func (s *shovel) closeDestination() {
	if s.to != nil {
		s.to.Close()
	}
}

// wrapSourceError wraps an error with the source's address.
func (s *shovel) wrapSourceError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("source %s: %w", s.from.URI.Redacted(), err)
}

// followQueue moves the messages of the source queue, or copies those of a stream.
func (s *shovel) followQueue(ctx context.Context) error {
	in, last, err := openWithDeclarations(s.from, s.Source.Declarations)
	if err != nil {
		return s.wrapSourceError(err)
	}
	defer in.Close()
	name := cmp.Or(*s.Source.Queue, last)
	if err := s.noteAwaitedCopies(name); err != nil {
		return s.wrapSourceError(err)
	}
	q, err := s.from.EnsureQueue(name, !s.declaresSource(name), s.Source.QueueArgs)
	if err != nil {
		return s.wrapSourceError(err)
	}
	isStream, err := s.isStream(q.Name)
	start := s.ConsumerArgs[stream.OffsetHeader]
	readsBacklog := isStream && s.WholeQueue && start != nil && start != "next"
	// SupportsResends is true for a Warren; RabbitMQ's count of a stream is seconds old.
	if readsBacklog && !s.count.known && !amqpclient.SupportsResends(s.from.ServerProperties) {
		q.Messages, err = s.streamLength(ctx, q.Name)
	}
	if err != nil {
		return s.wrapSourceError(err)
	}
	s.count.setFromLength(q)
	args := bridge.Table(s.ConsumerArgs)
	if isStream {
		args, err = s.streamConsumerArgs(ctx, q.Name)
	}
	if err != nil {
		return s.wrapSourceError(err)
	}
	if isStream || s.countsMessages() {
		defer s.keepReplicated(ctx)()
	}
	flow := s.flow(ctx, in, q.Name)
	flow.Arguments, flow.CaughtUp = args, isStream && s.cursor.caughtUp
	if readsBacklog {
		flow.Idle, flow.Drained = drainedAfter, func() (bool, error) { return s.streamDrained(ctx, q.Name) }
	}
	if err := flow.Run(ctx); err != nil {
		return err
	}
	return s.awaitMissingMessages(ctx, q.Name)
}

// streamLength counts a stream by its offsets, which include RabbitMQ's own records.
func (s *shovel) streamLength(ctx context.Context, name string) (uint32, error) {
	end, err := s.from.StreamEnd(ctx, name, emptyStreamDoubt)
	if err != nil || end == 0 {
		return 0, err
	}
	first, err := s.from.StreamStart(ctx, name, "first", end)
	if first == end { // the stream was slow to deliver; too large a count is harmless
		first = 0
	}
	return uint32(min(end-first, math.MaxUint32)), err
}

// flow returns the bridge.Flow from a queue at the source to the shovel's destination.
func (s *shovel) flow(ctx context.Context, in bridge.Source, queue string) *bridge.Flow {
	flow := &bridge.Flow{
		Source: in, Queue: queue, Arguments: bridge.Table(s.ConsumerArgs), Window: s.Prefetch, Sizes: s.sizes,
		Mode: transfer.ModeOf(s.AckMode), Count: s.count.left, RetryOpen: s.ReconnectDelay > 0,
		OnMoved: s.countMoved, Progress: s.progress, OnRefused: s.progress.Refused,
		Open:   func() (*amqpclient.Channel, error) { return s.openDestination(ctx) },
		Redial: func(ctx context.Context) (*bridge.Connection, error) { return s.dial(ctx, s.Source.URIs) },
		OnStarted: func() {
			s.position.knownNotStream = false
			s.progress.Connected(s.uris())
		},
		Address: func(d *amqpclient.Delivery) bridge.OutgoingMessage {
			l := s.address(d)
			l.Resume = s.noteStreamDelivery(ctx, d)
			return l
		},
		Unroutable: s.unroutablePolicy(), OnUnroutableKept: s.kept,
	}
	if s.cursor != nil {
		flow.OnProgress = s.passed
	}
	if s.WholeQueue && s.cursor == nil { // counted messages may expire, be lost, or go to another consumer
		flow.Idle = drainedAfter
		if s.count.mayBeTooLow {
			flow.Idle = drainedAfterFailure
		}
		flow.Drained = func() (bool, error) {
			if err := s.noteAwaitedCopies(queue); err != nil {
				return false, err
			}
			q, err := s.from.Inspect(queue)
			return err == nil && q.Messages == 0, err
		}
	}
	if s.Destination.Address != "" {
		flow.Attach = func() (*bridge.Sender, error) { return s.attachDestination(ctx) }
	}
	if name := s.Destination.Queue; name != nil {
		flow.Depth = func() (int, error) { q, err := s.to.Inspect(*name); return int(q.Messages), err }
	}
	return flow
}

// dial connects to the first of an end's addresses that answers. Each attempt begins with the next one.
func (s *shovel) dial(ctx context.Context, all []parameter.URI) (*bridge.Connection, error) {
	return s.Dialer.DialAny(ctx, all, s.attempt, "/", "Shovel "+s.key.Name)
}

// openDestination opens a channel to the destination, and reconnects if the connection was lost. The source's consumer stays attached
// meanwhile, so no message is requeued.
func (s *shovel) openDestination(ctx context.Context) (*amqpclient.Channel, error) {
	if s.to == nil || s.to.Err() != nil {
		to, err := s.dial(ctx, s.Destination.URIs)
		if err != nil {
			return nil, fmt.Errorf("destination: %w", err)
		}
		s.closeDestination()
		s.to = to
	}
	ch, _, err := openWithDeclarations(s.to, s.Destination.Declarations)
	if q := s.Destination.Queue; err == nil && q != nil {
		if _, err = s.to.EnsureQueue(*q, s.Destination.Predeclared, s.Destination.QueueArgs); err != nil {
			ch.Close()
		}
	}
	if err != nil {
		return nil, fmt.Errorf("destination %s: %w", s.to.URI.Redacted(), err)
	}
	return ch, nil
}

// openWithDeclarations opens a channel and makes the declarations on it. It also returns the name of the last queue declared, for which the name ""
// stands in AMQP.
func openWithDeclarations(c *bridge.Connection, all []parameter.Declaration) (ch *amqpclient.Channel, last string, err error) {
	if ch, err = c.Channel(); err != nil {
		return nil, "", err
	}
	for _, d := range all {
		args := bridge.Table(d.Arguments)
		binding := door.Binding{Source: d.Source, Destination: d.Name, RoutingKey: d.Key, Arguments: args}
		switch d.Method {
		case "queue.declare":
			var q door.QueueInfo
			q, err = ch.QueueDeclare(door.QueueDeclare{
				Name: d.Name, Passive: d.Passive, Durable: d.Durable, Exclusive: d.Exclusive, AutoDelete: d.AutoDelete, Arguments: args,
			})
			last = q.Name
		case "exchange.declare":
			err = ch.ExchangeDeclare(door.ExchangeDeclare{
				Name: d.Name, Type: d.Type, Passive: d.Passive, Durable: d.Durable, AutoDelete: d.AutoDelete, Internal: d.Internal, Arguments: args,
			})
		case "queue.bind":
			err = ch.QueueBind(binding, false)
		case "exchange.bind":
			err = ch.ExchangeBind(binding)
		}
		if err != nil {
			ch.Close()
			return nil, "", fmt.Errorf("%s of '%s': %w", d.Method, d.Name, err)
		}
	}
	return ch, last, nil
}
