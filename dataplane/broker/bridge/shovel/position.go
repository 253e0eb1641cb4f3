package shovel

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"net"
	"strings"
	"sync"
	"time"

	"warren/dataplane/broker/bridge"
	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/dataplane/message/property"
	"warren/dataplane/stream"
	"warren/metadata/state"
)

// This file tracks how far a shovel has read a source stream, and replicates that position so that another node can resume there. In a
// state.Position, Source identifies the stream, Next is the first offset that has not been moved, and Last is a fingerprint of the message
// before Next, or 0. The start is the configured x-stream-offset: a name such as "first" or "next", an interval, an offset or a time.
// amqpclient.SupportsResends tells a Warren source from a RabbitMQ one.

const (
	// replicateEvery is how often a changed position is replicated. Messages moved since the last time are moved again after a crash.
	replicateEvery = time.Second
	// lastReplicateTimeout is how long a stopping shovel tries to replicate its position for the next node.
	lastReplicateTimeout = 2 * time.Second
	// emptyStreamDoubt is how long the shovel waits for a message from a stream that RabbitMQ reports as empty.
	emptyStreamDoubt = 2 * time.Second
	// unknownEnd stands for the end of a stream that has lost its last message. No position is beyond it.
	unknownEnd = math.MaxInt64
)

// position is a shovel's progress over all its attempts on this node: its offset in a source stream, and how many messages it has moved.
type position struct {
	// note replicates the position, or writes that of a static shovel to the OffsetStore. It may be nil.
	note func(context.Context, state.Position) error
	// assignment is the shovel's key in the node's StartedShovels.
	assignment assignment
	// loaded is set once the position left by earlier nodes has been read.
	loaded bool
	// knownNotStream is set if the source was found not to be a stream, and has not been consumed since.
	knownNotStream bool

	mu             sync.Mutex
	at, replicated state.Position
}

func (p *position) read() state.Position {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.at
}

func (p *position) change(f func(*state.Position)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f(&p.at)
}

// replicate notes the position if it has changed.
func (p *position) replicate(ctx context.Context) error {
	p.mu.Lock()
	at, replicated := p.at, p.replicated
	p.mu.Unlock()
	if at == replicated || p.note == nil {
		return nil
	}
	if err := p.note(ctx, at); err != nil {
		return fmt.Errorf("replicate the shovel's position: %w", err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.replicated = at
	return nil
}

// keepReplicated replicates the position periodically, and once more when stop is called.
func (s *shovel) keepReplicated(ctx context.Context) (stop func()) {
	running, cancel := context.WithCancel(ctx)
	var noting sync.WaitGroup
	noting.Go(func() {
		for {
			select {
			case <-time.After(replicateEvery):
				_ = s.position.replicate(running) // the next round repeats it
			case <-running.Done():
				return
			}
		}
	})
	return func() {
		cancel()
		noting.Wait()
		late, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastReplicateTimeout)
		defer cancel()
		if err := s.position.replicate(late); err != nil {
			s.progress.Warn("next node of a shovel may move its last messages again", err)
		}
	}
}

// loadPosition resumes from the position that earlier nodes have replicated. It is called once the source is open, because by then this
// node has their last updates.
func (s *shovel) loadPosition() {
	if s.position.loaded || s.Type == Static {
		return
	}
	s.position.loaded = true
	p := s.Find(s.key.VHost, s.key.Name)
	if p == nil || p.Position == nil {
		return
	}
	s.position.mu.Lock()
	defer s.position.mu.Unlock()
	s.position.at, s.position.replicated = *p.Position, *p.Position
	if s.countsMessages() {
		s.count.left = max(0, s.Count-p.Position.Moved)
	}
}

// countsMessages reports whether src-delete-after is a number.
func (s *shovel) countsMessages() bool { return s.Count >= 0 && !s.WholeQueue }

// isStream reports whether the source queue is a stream. For a local queue it reads the metadata, and otherwise it asks the source broker.
func (s *shovel) isStream(queue string) (is bool, err error) {
	if _, named := s.ConsumerArgs[stream.OffsetHeader]; named {
		return true, nil
	}
	if s.from.URI.IsLocal { // the URI names no host, and so means this cluster
		s.View(func(st *state.State) {
			q, ok := st.Queue(s.from.VHost, queue)
			is = ok && q.Type == state.Stream
		})
		return is, nil
	}
	if s.position.knownNotStream { // cached, because the source logs each such probe as an error
		return false, nil
	}
	is, err = s.from.IsStream(queue)
	s.position.knownNotStream = err == nil && !is
	return is, err
}

// declaresSource reports whether a missing source is declared. A stream that was deleted must not come back as a queue
// of another type, which would keep its owner from declaring it again.
func (s *shovel) declaresSource(queue string) bool {
	wasStream := strings.HasPrefix(s.position.read().Source, fmt.Sprintf("%q %q ", s.from.VHost, queue))
	return !s.Source.Predeclared && (!wasStream || s.Source.QueueArgs[state.ArgQueueType] == "stream")
}

// streamName returns the value of state.Position.Source, which identifies the stream. It has three lines: the stream with the configured
// start, its cluster's name, and that cluster's addresses.
func (s *shovel) streamName(queue string) string {
	var hosts []string
	for _, u := range s.Source.URIs {
		hosts = append(hosts, net.JoinHostPort(u.Host, u.Port))
	}
	start := fmt.Sprint(s.ConsumerArgs[stream.OffsetHeader])
	return fmt.Sprintf("%q %q %q\n%q\n%q", s.from.VHost, queue, start, s.from.Cluster(), hosts)
}

// sameStream reports whether two results of streamName mean the same stream. The cluster's name or its addresses may have changed. If both
// have, only the messages can show it (see adoptUncertainPosition).
func sameStream(a, b string) bool {
	x, y := strings.Split(a, "\n"), strings.Split(b, "\n")
	return sameStart(a, b) && (x[1] == y[1] || x[2] == y[2])
}

// sameStart is sameStream without regard to the cluster.
func sameStart(a, b string) bool {
	x, y := strings.Split(a, "\n"), strings.Split(b, "\n")
	return len(x) == 3 && len(y) == 3 && withDefaultStart(x[0]) == withDefaultStart(y[0])
}

// withDefaultStart spells out the default start in the first line of a streamName.
func withDefaultStart(line string) string {
	if rest, unnamed := strings.CutSuffix(line, ` "<nil>"`); unnamed {
		return rest + ` "next"`
	}
	return line
}

// streamCursor tracks the offsets during one attempt that reads a stream.
type streamCursor struct {
	name           string
	expectedOffset int64 // the offset that should come next; 0: any
	caughtUp       bool  // it began at the stream's end
	// received is the position after the last delivery, and passed is the position after the last delivery that was moved or kept. underWay
	// holds the positions after the deliveries in between.
	received, passed bridge.StreamPosition
	underWay         []bridge.StreamPosition
}

// fingerprint returns a checksum of a message's body and ID, which is never 0. It leaves out the headers, which a broker may encode
// differently each time.
func fingerprint(d *amqpclient.Delivery) uint64 {
	id := property.Edit(d.Properties).Text(property.MessageID)
	return 1<<32 | uint64(crc32.Update(d.BodyChecksum(), crc32.IEEETable, []byte(id)))
}

// checkPosition checks that a stored position still fits the stream, and otherwise resets it to the beginning. A stream that was deleted
// and declared again is shorter than the position, or has another message just before it. AMQP offers no other way to detect that.
func (s *shovel) checkPosition(ctx context.Context, queue string, at state.Position, end int64) (state.Position, error) {
	var replaced error
	if at.Next > end {
		replaced = fmt.Errorf("it was at offset %d, and the stream ends at %d", at.Next, end)
	} else if at.Next > 0 {
		d, err := s.from.StreamMessage(ctx, queue, at.Next-1)
		if err != nil {
			return at, fmt.Errorf("read offset %d of stream '%s': %w", at.Next-1, queue, err)
		}
		if d == nil {
			return at, nil
		}
		found := fingerprint(d)
		if at.Last != 0 && at.Last != found {
			replaced = fmt.Errorf("the stream has another message at offset %d than before", at.Next-1)
		}
		at.Last = found
	}
	if replaced != nil {
		s.progress.Warn("shovel begins its stream anew", replaced)
		at.Next, at.Last = 0, 0
	}
	return at, nil
}

// adoptUncertainPosition decides whether to keep a position that was recorded under another cluster name and other addresses, which may still mean
// the same cluster. With a start relative to the stream's end or the current time, starting anew would skip messages, so the position is
// kept unless the stream contradicts it. With any other start, starting anew at worst repeats messages.
func (s *shovel) adoptUncertainPosition(ctx context.Context, queue string, at state.Position, end int64) (state.Position, error) {
	// The position is uncertain only if stream and start are the same but the cluster looks different. The caller discards a position whose
	// Source is left unlike the cursor's name, so setting Source at the end is what keeps the position.
	if sameStream(at.Source, s.cursor.name) || !sameStart(at.Source, s.cursor.name) {
		return at, nil
	}
	doubt := fmt.Errorf("the source has another cluster name and other addresses than at offset %d", at.Next)
	start := s.ConsumerArgs[stream.OffsetHeader]
	if _, named := start.(string); start == "first" || start != nil && !named {
		s.progress.Warn("shovel may copy messages of its stream again, so that it skips none", doubt)
		return at, nil
	}
	contradicted := at.Next > end
	if !contradicted && at.Last != 0 {
		d, err := s.from.StreamMessage(ctx, queue, at.Next-1)
		if err != nil {
			return at, fmt.Errorf("read offset %d of stream '%s': %w", at.Next-1, queue, err)
		}
		contradicted = d != nil && fingerprint(d) != at.Last
	}
	if contradicted {
		s.progress.Warn("shovel starts anew at another cluster", fmt.Errorf("%w, and other messages", doubt))
		return at, nil
	}
	s.progress.Warn("shovel keeps its offset, so that it skips no message", doubt)
	at.Source = s.cursor.name
	return at, nil
}

// streamConsumerArgs returns the arguments of a consumer that starts at the shovel's position. If the shovel has no position, and its start is
// relative to the stream's end or the current time, it first resolves and replicates the offset. Otherwise its next attempt would skip
// messages.
func (s *shovel) streamConsumerArgs(ctx context.Context, queue string) (door.Table, error) {
	args := bridge.Table(s.ConsumerArgs)
	if _, chosen := args[stream.AwaitCopies]; !chosen && amqpclient.SupportsResends(s.from.ServerProperties) {
		args[stream.AwaitCopies] = true // the shovel never returns to an offset that it has passed
	}
	s.cursor = &streamCursor{name: s.streamName(queue)}
	end, err := s.from.StreamEnd(ctx, queue, emptyStreamDoubt)
	if errors.Is(err, bridge.ErrSilentStream) && amqpclient.SupportsResends(s.from.ServerProperties) {
		s.progress.Warn("shovel goes on without knowing where its stream ends", err)
		end, err = unknownEnd, nil
	}
	if err != nil {
		return nil, fmt.Errorf("find the end of stream '%s': %w", queue, err)
	}
	at, err := s.adoptUncertainPosition(ctx, queue, s.position.read(), end)
	if err != nil {
		return nil, err
	}
	start := args[stream.OffsetHeader]
	unknown := at.Source == state.UnknownPosition(queue).Source
	if unknown {
		s.progress.Warn("shovel copies messages of its stream again, so that it skips none",
			errors.New("its offset is unknown: it was adopted or restored, or a release before 0.3 has run it"))
	}
	// The switch below resolves the start to an offset, unless the position belongs to this stream and so simply applies. atEnd means that
	// the start is the stream's end, as any named start except "first" is for an empty stream.
	_, named := start.(string)
	offset, numbered := start.(int64)
	atEnd := start == nil || start == "next" || named && start != "first" && end == 0
	switch {
	case unknown && (start == nil || named): // these starts are relative to the stream's end or the current time
		at.Next, at.Last = 0, 0
	case !sameStream(at.Source, s.cursor.name) && atEnd && end != unknownEnd:
		at.Next, at.Last = end, 0
	case !sameStream(at.Source, s.cursor.name) && atEnd:
		at.Last = 0
		if at.Next, err = s.estimateStreamEnd(ctx, queue); err != nil {
			return nil, err
		}
	case !sameStream(at.Source, s.cursor.name) && named && !atEnd && start != "first":
		if at.Next, err = s.from.StreamStart(ctx, queue, start, end); err != nil {
			return nil, fmt.Errorf("find the start %q in stream '%s': %w", start, queue, err)
		}
		at.Last = 0
		if at.Next == unknownEnd { // no offset could be resolved, so the configured start applies
			return args, nil
		}
	case !sameStream(at.Source, s.cursor.name) && numbered && offset >= 0 && offset <= end && end != unknownEnd:
		at.Next, at.Last = offset, 0 // from now on a stream that is declared again is recognised
	case !sameStream(at.Source, s.cursor.name):
		return args, nil // the first delivery reveals the offset
	}
	if at, err = s.checkPosition(ctx, queue, at, end); err != nil {
		return nil, err
	}
	// A shovel that ends after the queue's initial length has at most the messages between its position and the end left to move.
	if s.WholeQueue && at.Source != "" {
		s.count.left = min(s.count.left, end-at.Next)
	}
	s.position.change(func(p *state.Position) { p.Source, p.Next, p.Last = s.cursor.name, at.Next, at.Last })
	args[stream.OffsetHeader], s.cursor.expectedOffset = at.Next, at.Next
	s.cursor.caughtUp, s.cursor.received = at.Next >= end, bridge.StreamPosition{Next: at.Next, Last: at.Last}
	return args, s.position.replicate(ctx)
}

// estimateStreamEnd estimates the end of a stream that has lost its last message. The result is too low by the number of lost messages, so the shovel
// may copy that many old messages, but skips none.
func (s *shovel) estimateStreamEnd(ctx context.Context, queue string) (int64, error) {
	first, err := s.from.StreamStart(ctx, queue, "first", unknownEnd)
	if err != nil {
		return 0, fmt.Errorf("find the start of stream '%s': %w", queue, err)
	}
	if first == unknownEnd { // no message is left
		return 0, nil
	}
	q, err := s.from.Inspect(queue)
	return first + int64(q.Messages), err
}

// streamDrained reports whether the shovel has moved the last message that its stream has.
func (s *shovel) streamDrained(ctx context.Context, queue string) (bool, error) {
	end, err := s.from.StreamEnd(ctx, queue, emptyStreamDoubt)
	at := s.position.read()
	return err == nil && (end == 0 || at.Source == s.cursor.name && at.Next >= end), err
}

// noteStreamDelivery notes the offset of a message from a stream, and returns the position just before that message.
func (s *shovel) noteStreamDelivery(ctx context.Context, d *amqpclient.Delivery) (before bridge.StreamPosition) {
	if s.cursor == nil {
		return before
	}
	offset, _ := bridge.Offset(d)
	s.noteGap(offset)
	before.Next = offset
	if s.cursor.received.Next == offset {
		before = s.cursor.received
	}
	s.cursor.received = bridge.StreamPosition{Next: offset + 1, Last: fingerprint(d)}
	s.cursor.underWay = append(s.cursor.underWay, s.cursor.received)
	if s.position.read().Source != s.cursor.name {
		s.position.change(func(p *state.Position) { p.Source, p.Next, p.Last = s.cursor.name, offset, 0 })
		_ = s.position.replicate(ctx) // keepReplicated repeats it
	}
	return before
}

// noteGap warns if the stream has skipped offsets. A single offset is no gap at RabbitMQ, which uses those for records of its own.
func (s *shovel) noteGap(offset int64) {
	expectedOffset := s.cursor.expectedOffset
	s.cursor.expectedOffset = offset + 1
	_, filtered := s.ConsumerArgs["x-stream-filter"]
	if expectedOffset == 0 || offset <= expectedOffset || filtered || offset == expectedOffset+1 && !amqpclient.SupportsResends(s.from.ServerProperties) {
		return
	}
	s.progress.Warn("shovel has missed messages of its stream",
		fmt.Errorf("the stream has removed or lost the offsets %d to %d: check its retention and messages_lost", expectedOffset, offset-1))
}

// passed advances the position in the stream by n deliveries, but not beyond an unroutable message that the shovel keeps.
func (s *shovel) passed(n int, oldestKept *bridge.StreamPosition) {
	if n > 0 {
		s.cursor.passed, s.cursor.underWay = s.cursor.underWay[n-1], s.cursor.underWay[n:]
	}
	at := cmp.Or(oldestKept, &s.cursor.passed)
	s.position.change(func(p *state.Position) { p.Next, p.Last = at.Next, at.Last })
}

// countMoved counts n messages that have reached the destination.
func (s *shovel) countMoved(n int) {
	if s.count.left > 0 { // negative if there is no limit
		s.count.left -= int64(n)
	}
	if s.countsMessages() {
		s.position.change(func(p *state.Position) { p.Moved = s.Count - s.count.left })
	}
}
