package shovel

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/broker/bridge"
	"warren/dataplane/broker/transfer"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// Config is what shovels need of their node.
type Config struct {
	Dialer bridge.Dialer
	// Cluster is the cluster's name, for the header x-shovelled.
	Cluster string
	// Remove takes a shovel that is done out of the parameters.
	Remove func(context.Context, *state.Parameter) error
	// Doubt is for how long a node that was declared down may still be at work.
	Doubt time.Duration
}

// Job is the shovel of a parameter.
func (c Config) Job(p *state.Parameter) bridge.Job {
	j := bridge.Job{
		Key: bridge.Key{Kind: parameter.ComponentShovel, VHost: p.Vhost, Name: p.Name}, Version: fmt.Sprint(p.Version, " ", p.Term),
		Done: func(ctx context.Context) error { return c.Remove(ctx, p) },
	}
	if p.Doubt {
		j.Wait = c.Doubt
	}
	settings, err := parameter.ParseShovel(p.Value)
	if err != nil { // a newer version may have accepted it
		j.Run = func(context.Context, *bridge.Progress) error {
			return fmt.Errorf("this version cannot read the shovel: %w", err)
		}
		return j
	}
	j.Retry = settings.ReconnectDelay
	counted := &count{left: settings.Count, known: !settings.WholeQueue, most: math.MaxInt64, short: p.Term > p.Version}
	attempts := 0
	j.Run = func(ctx context.Context, progress *bridge.Progress) error {
		s := &shovel{Config: c, Shovel: settings, key: j.Key, progress: progress, attempt: attempts, count: counted}
		attempts++
		err := s.run(ctx)
		if err == nil && settings.WholeQueue && counted.short {
			*counted = count{most: int64(attempts * settings.Prefetch)}
			err = s.run(ctx)
		}
		counted.short = counted.short || err != nil && counted.known
		return err
	}
	return j
}

// count is how many messages are left to move, over all attempts of this node.
type count struct {
	left  int64 // negative: no limit
	known bool  // false: it is what is in the queue, up to most
	most  int64
	// short: the queue is counted once more at the end. Its length leaves out what the node before still held, and after a failure
	// messages whose acknowledgements were lost count twice.
	short bool
}

// shovel is one attempt.
type shovel struct {
	Config
	parameter.Shovel
	key      bridge.Key
	progress *bridge.Progress
	attempt  int
	count    *count
	from, to *bridge.Connection
	forward  amqp.Table // an entry of x-shovelled
}

func (s *shovel) run(ctx context.Context) (err error) {
	if s.from, err = s.dial(ctx, s.Source.URIs); err != nil {
		return fmt.Errorf("source: %w", err)
	}
	defer s.from.Close()
	if s.to, err = s.dial(ctx, s.Destination.URIs); err != nil {
		return fmt.Errorf("destination: %w", err)
	}
	defer s.to.Close()
	s.forward = s.entry()
	out, err := s.openDestination()
	if err != nil {
		return fmt.Errorf("destination %s: %w", s.to.URI.Redacted(), err)
	}
	in, queue, err := s.openSource()
	if err != nil {
		return fmt.Errorf("source %s: %w", s.from.URI.Redacted(), err)
	}
	if s.count.left == 0 {
		return nil
	}
	window := s.Prefetch
	if s.count.left > 0 {
		window = int(min(int64(window), s.count.left))
	}
	if err := in.Qos(window, 0, false); err != nil {
		return fmt.Errorf("set the prefetch count: %w", err)
	}
	deliveries, err := in.Consume(queue, "", false, false, false, false, bridge.Table(s.ConsumerArgs))
	if err != nil {
		return fmt.Errorf("consume queue '%s' at the source: %w", queue, err)
	}
	s.progress.Connected(s.from.URI.Redacted(), s.to.URI.Redacted())
	defer s.watchAlarms()()
	flow := bridge.Flow{Source: in, Destination: out, Deliveries: deliveries, Window: window, Mode: transfer.ModeOf(s.AckMode), Count: s.count.left,
		Address: s.address, Moved: s.moved, Reopen: s.openDestination, Refused: s.progress.Refused}
	return flow.Run(ctx)
}

func (s *shovel) moved(n int) {
	s.progress.Moved(n)
	if s.count.left > 0 {
		s.count.left -= int64(n)
	}
}

// watchAlarms shows when the destination blocks publishers.
func (s *shovel) watchAlarms() (stop func()) {
	alarms, ended := s.to.NotifyBlocked(make(chan amqp.Blocking, 1)), make(chan struct{})
	go func() {
		defer close(ended)
		for b := range alarms { // until the connection is closed
			if b.Active {
				s.progress.Set(bridge.Blocked)
			} else {
				s.progress.Set(bridge.Running)
			}
		}
	}()
	return func() { s.to.Close(); <-ended }
}

// dial connects to the first of an end's addresses that answers. Each attempt begins with the next one.
func (s *shovel) dial(ctx context.Context, all []parameter.URI) (c *bridge.Connection, err error) {
	for i := range all {
		if c, err = s.Dialer.Dial(ctx, all[(s.attempt+i)%len(all)], "/", "Shovel "+s.key.Name); err == nil {
			break
		}
	}
	return c, err
}

func (s *shovel) openDestination() (*amqp.Channel, error) {
	if q := s.Destination.Queue; q != nil {
		if _, err := bridge.EnsureQueue(s.to.Connection, *q, s.Destination.Predeclared, s.Destination.QueueArgs); err != nil {
			return nil, err
		}
	}
	return s.to.Channel()
}

// openSource returns the queue to consume, and finds out how many messages there are to move.
func (s *shovel) openSource() (ch *amqp.Channel, queue string, err error) {
	if s.Source.Queue != nil {
		queue = *s.Source.Queue
		q, err := bridge.EnsureQueue(s.from.Connection, queue, s.Source.Predeclared, s.Source.QueueArgs)
		if err != nil {
			return nil, "", err
		}
		if !s.count.known {
			s.count.left, s.count.known = min(int64(q.Messages), s.count.most), true
		}
		ch, err = s.from.Channel()
		return ch, queue, err
	}
	if s.WholeQueue {
		return nil, "", errors.New("src-delete-after is queue-length, but the source is an exchange. Name a queue, or a number of messages")
	}
	if ch, err = s.from.Channel(); err != nil {
		return nil, "", err
	}
	q, err := ch.QueueDeclare("", false, false, true, false, nil)
	if err != nil {
		return nil, "", err
	}
	key := ""
	if s.Source.Key != nil {
		key = *s.Source.Key
	}
	if err := ch.QueueBind(q.Name, key, *s.Source.Exchange, false, nil); err != nil {
		return nil, "", fmt.Errorf("bind to exchange '%s': %w", *s.Source.Exchange, err)
	}
	return ch, q.Name, nil
}
