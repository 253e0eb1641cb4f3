package session

import (
	"context"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"warren/dataplane/base/info"
	"warren/dataplane/base/info/traffic"
	"warren/dataplane/broker/declare"
	"warren/dataplane/broker/queues/queueproxy"
	"warren/dataplane/door"
	"warren/dataplane/origin"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/stream"
	"warren/metadata/base/clock"
	"warren/metadata/state"
)

// StreamReader reads a stream for one consumer.
type StreamReader interface {
	// Read waits for the next messages. wanted is how many the consumer can take at once. Read fails only when ctx ends or the stream has
	// been deleted.
	Read(ctx context.Context, wanted int) ([]stream.Record, error)
	// Poll is Read, but returns no messages instead of waiting for new ones.
	Poll(ctx context.Context, wanted int) ([]stream.Record, error)
	// Delivered reports that all messages read so far were passed to the client. Close ends the reading.
	Delivered()
	Close()
}

// These constants limit the deliveries in flight to a stream's consumer whose client does not read. Config.ConsumerWindow may lower the
// number of messages.
const (
	streamWindow         = 512 << 10 // bytes
	streamWindowMessages = 256
)

// streamConsumer delivers a stream to one consumer, paced by its prefetch. It reads the messages itself. The consumer is also registered at
// the stream's master, but only so that it is counted and is cancelled when the stream is deleted.
type streamConsumer struct {
	channel  *channel
	tag      string
	queue    *queueproxy.Proxy
	prefetch int64
	meter    *traffic.Meter

	unsettled      atomic.Int64       // deliveries that the client has not settled
	unwritten      atomic.Int64       // bytes that the connection has not written yet
	unwrittenCount atomic.Int64       // deliveries that are not written
	allowed        atomic.Int64       // the total of deliveries that the credit permits; see door.LinkBackend.Allow
	room           chan struct{}      // wakes run when the consumer may take more
	syncs          chan chan struct{} // the requests of sync, each closed when it has been served

	progress readerProgress

	// Only the goroutine of run uses these fields.
	read      []stream.Record // the records that were read and not delivered yet
	delivered int64           // the total of deliveries so far, to compare with allowed

	mu        sync.Mutex // held during a delivery, so that no delivery follows stop
	ctx       context.Context
	cancel    context.CancelFunc
	interrupt context.CancelFunc // ends the present wait of run; may be nil
}

// consumeStream carries out a basic.consume from a stream. It registers the consumer at the stream's master, opens a reader at the
// requested offset, and starts the goroutine that delivers.
func (c *channel) consumeStream(ctx context.Context, q *state.Queue, from *queueproxy.Proxy, r door.Consume, args origin.Consume) error {
	s := &streamConsumer{channel: c, tag: r.Tag, queue: from, prefetch: int64(r.Prefetch), room: make(chan struct{}, 1)}
	if r.Credited { // an AMQP 1.0 link, whose client grants credit
		s.syncs = make(chan chan struct{}, 1)
	} else {
		s.allowed.Store(math.MaxInt64)
	}
	s.meter = c.service.cfg.Traffic.Streams.Of(q.Vhost, q.Name)
	k := consumer{info.Consumer{Queue: r.Queue, Tag: r.Tag, Ack: true, Prefetch: r.Prefetch, Arguments: r.Arguments.Describe()}, from, s}
	c.mu.Lock()
	start, filter, err := declare.StreamConsumer(q, r, c.global.limit > 0)
	if err == nil {
		s.ctx, s.cancel = context.WithCancel(context.WithoutCancel(ctx))
		c.consumers[r.Tag] = k
	}
	c.mu.Unlock()
	if err != nil {
		return err
	}
	if err := c.access.read(r.Queue); err != nil { // again: CheckConsumers may have run before the consumer was noted
		c.forget(r.Tag)
		return err
	}
	args.Exclusive = false // as in RabbitMQ: readers take nothing from each other
	var reader StreamReader
	if err = c.queues.Consume(ctx, from, args); err == nil {
		if reader, err = c.service.cfg.ReadStream(ctx, q, start, filter); err != nil {
			c.service.cfg.Log.Warn("consumer cannot start in its stream", "queue", q.Name, "vhost", q.Vhost, "error", err)
			err = protocol.ErrDown // which closes the channel, and with it the consumer at the master
		}
	}
	if err != nil {
		c.forget(r.Tag)
		return callError(q, err)
	}
	c.consumerEvent("consumer.created", k)
	c.streams.Go(func() { s.run(reader) })
	return nil
}

// forget removes a consumer from the channel. If it reads a stream, it delivers nothing more.
func (c *channel) forget(tag string) (k consumer, consumed bool) {
	c.mu.Lock()
	k, consumed = c.consumers[tag]
	delete(c.consumers, tag)
	c.mu.Unlock()
	if k.stream != nil {
		k.stream.stop()
	}
	return k, consumed
}

// endStreams stops the consumers of streams, and waits for them.
func (c *channel) endStreams() {
	c.mu.Lock()
	for _, k := range c.consumers {
		if k.stream != nil {
			k.stream.cancel()
		}
	}
	c.mu.Unlock()
	c.streams.Wait()
}

// stop ends the consumer. No delivery begins after stop has returned.
func (s *streamConsumer) stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cancel()
}

// run is the consumer's goroutine. It reads and delivers whenever the consumer has room, and starts over when sync interrupts it.
// It returns when the consumer is stopped or the stream is deleted. In the second case the stream's master cancels the consumer.
func (s *streamConsumer) run(reader StreamReader) {
	defer reader.Close()
	defer s.cancel()
	for s.ctx.Err() == nil {
		ctx, interrupt := context.WithCancel(s.ctx)
		s.mu.Lock()
		s.interrupt = interrupt
		s.mu.Unlock()
		s.answerSync(reader)
		for ctx.Err() == nil {
			if room := s.deliverableNow(); room == 0 {
				select {
				case <-s.room:
				case <-ctx.Done():
				}
			} else if s.deliverNext(ctx, reader, reader.Read, room) != nil && ctx.Err() == nil {
				return
			}
		}
	}
}

// deliverableNow returns how many messages the consumer may be given now, by its prefetch, its window and its credit. While the node is
// short of memory, a consumer with unwritten deliveries reads nothing new.
func (s *streamConsumer) deliverableNow() int {
	unwritten := s.unwritten.Load()
	waitsForMemory := unwritten > 0 && len(s.read) == 0 && s.channel.service.cfg.Pools.Small.Full()
	if unwritten >= streamWindow || waitsForMemory {
		return 0
	}
	window := min(streamWindowMessages, s.channel.service.cfg.ConsumerWindow)
	room := min(s.prefetch-s.unsettled.Load(), window-s.unwrittenCount.Load(), s.allowed.Load()-s.delivered)
	return int(max(room, 0))
}

// deliverNext delivers at most room messages. If none are left from the last read, it first gets more with read, which is reader.Read or
// reader.Poll.
func (s *streamConsumer) deliverNext(
	ctx context.Context, reader StreamReader, read func(context.Context, int) ([]stream.Record, error), room int,
) (err error) {
	if len(s.read) == 0 {
		s.read, err = read(ctx, room)
	}
	if n := min(len(s.read), room); n > 0 {
		s.deliver(s.read[:n])
		clear(s.read[:n])
		s.read, s.delivered = s.read[n:], s.delivered+int64(n)
	}
	if len(s.read) == 0 {
		reader.Delivered()
	}
	return err
}

// syncTimeout is how long a sync waits for memory or for the stream's master.
const syncTimeout = 5 * time.Second

// sync interrupts run, and returns when run has polled the stream once and delivered what the consumer has room for. AMQP 1.0
// needs that to drain or lower a link's credit.
func (s *streamConsumer) sync(ctx context.Context) {
	done := make(chan struct{})
	select {
	case s.syncs <- done:
	default: // an abandoned request is still pending, so the channel is closing
		return
	}
	s.mu.Lock()
	if s.interrupt != nil {
		s.interrupt()
	}
	s.mu.Unlock()
	select {
	case <-done:
	case <-s.ctx.Done():
	case <-ctx.Done():
	}
}

// answerSync serves a waiting sync, if there is one: it delivers what the stream has now, without waiting for new messages.
func (s *streamConsumer) answerSync(reader StreamReader) {
	select {
	case done := <-s.syncs:
		defer close(done)
		ctx, cancel := context.WithTimeout(s.ctx, syncTimeout)
		defer cancel()
		if room := s.deliverableNow(); room > 0 {
			_ = s.deliverNext(ctx, reader, reader.Poll, room) // if the error persists, the next Read reports it
		}
	default:
	}
}

// deliver hands records to the client, and counts them as unsettled and unwritten. It does nothing if the consumer has been
// stopped.
func (s *streamConsumer) deliver(records []stream.Record) {
	c := s.channel
	out := make([]door.Delivery, len(records))
	for i := range records {
		out[i] = door.Delivery{ConsumerTag: s.tag, Token: door.Token{Ref: s, Pos: records[i].Position}, Message: records[i].Message()}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ctx.Err() != nil {
		return
	}
	c.meters.read(s, info.Delivered, len(out))
	if s.unsettled.Add(int64(len(out))) == int64(len(out)) { // nothing was unsettled before
		s.progress.note(s.now(), 0)
	}
	s.unwrittenCount.Add(int64(len(out)))
	c.mu.Lock()
	// line lists the consumer's deliveries that the connection has not written yet.
	line, traced := c.unwrittenOf(s.tag), c.traced()
	for i := range out {
		size := protocol.Size(&out[i].Message)
		s.unwritten.Add(size)
		line.Push(unwritten{stream: s, size: size})
		if traced {
			c.traceDeliveries([]origin.Delivery{{Tag: s.tag, Message: out[i].Message}})
		}
	}
	c.mu.Unlock()
	c.sink.Deliver(out)
}

// noteWritten says that the client's connection has taken a delivery.
func (s *streamConsumer) noteWritten(size int64) {
	s.unwritten.Add(-size)
	s.unwrittenCount.Add(-1)
	s.wake()
}

// settled makes room for more deliveries. In a stream, a rejection has the same effect as an acknowledgement.
func (s *streamConsumer) settled(deliveries int) {
	s.unsettled.Add(int64(-deliveries))
	s.wake()
}

// wake makes run check its room again.
func (s *streamConsumer) wake() {
	select {
	case s.room <- struct{}{}:
	default:
	}
}

// queueOf is the queue that a delivery with this door.Token.Ref came from.
func queueOf(ref any) *queueproxy.Proxy {
	if s, ok := ref.(*streamConsumer); ok {
		return s.queue
	}
	return ref.(*queueproxy.Proxy)
}

// readerProgress records when a consumer of a stream last made progress, and its rate of acknowledgements.
type readerProgress struct {
	mu             sync.Mutex
	lastProgressAt clock.Even // the last settlement, or the last delivery while nothing was unsettled
	acks           traffic.RateMeter
}

// note records progress at now, with so many acknowledgements.
func (p *readerProgress) note(now clock.Even, acked int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lastProgressAt = now
	p.acks.Add(p.lastProgressAt, acked)
}

// holding describes the consumer's unsettled messages for listings. Their age counts from the last progress and is only a lower
// bound, since no time is kept for a single delivery.
func (s *streamConsumer) holding() *info.UnackedStats {
	s.progress.mu.Lock()
	defer s.progress.mu.Unlock()
	now := s.now()
	h := &info.UnackedStats{Messages: s.unsettled.Load(), AckRate: s.progress.acks.Rate(now)}
	if h.Messages > 0 && s.progress.lastProgressAt > 0 {
		h.Age, h.AgeAtLeast = max(now.Sub(s.progress.lastProgressAt), 0)/1000, true
	}
	return h
}

func (s *streamConsumer) now() clock.Even { return s.channel.service.cfg.Traffic.Clock.Time() }
