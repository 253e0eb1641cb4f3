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

const (
	// noteEvery is how often a position that has changed is replicated. What was moved since comes twice after a crash.
	noteEvery = time.Second
	// lastNoteTimeout is how long a shovel that ends tries to leave its position to the next node.
	lastNoteTimeout = 2 * time.Second
	// emptyStreamDoubt is how long a stream has to deliver a message although RabbitMQ calls it empty.
	emptyStreamDoubt = 2 * time.Second
	// unknownEnd stands for the end of a stream that has lost its last message. No position is behind it.
	unknownEnd = math.MaxInt64
)

// position is how far a shovel has come, over all attempts of this node.
type position struct {
	// note replicates it, or writes the bookmark of a static shovel. It may be nil.
	note func(context.Context, state.Position) error
	// tenure names it in the node's Memory.
	tenure tenure
	// loaded: the position of the nodes before has been read.
	loaded bool
	// noStream: the source was found to be another kind of queue, and has not been consumed since.
	noStream bool

	mu        sync.Mutex
	at, noted state.Position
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
	at, noted := p.at, p.noted
	p.mu.Unlock()
	if at == noted || p.note == nil {
		return nil
	}
	if err := p.note(ctx, at); err != nil {
		return fmt.Errorf("replicate the shovel's position: %w", err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.noted = at
	return nil
}

// keepReplicated replicates the position from time to time, and once more when the result is called.
func (s *shovel) keepReplicated(ctx context.Context) (stop func()) {
	running, cancel := context.WithCancel(ctx)
	var noting sync.WaitGroup
	noting.Go(func() {
		for {
			select {
			case <-time.After(noteEvery):
				_ = s.position.replicate(running) // the next round repeats it
			case <-running.Done():
				return
			}
		}
	})
	return func() {
		cancel()
		noting.Wait()
		late, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastNoteTimeout)
		defer cancel()
		if err := s.position.replicate(late); err != nil {
			s.progress.Warn("next node of a shovel may move its last messages again", err)
		}
	}
}

// loadPosition begins where the nodes before have stopped. It is called when the source is open: by then this node has
// their last notes.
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
	s.position.at, s.position.noted = *p.Position, *p.Position
	if s.countsMessages() {
		s.count.left = max(0, s.Count-p.Position.Moved)
	}
}

// countsMessages reports whether src-delete-after is a number.
func (s *shovel) countsMessages() bool { return s.Count >= 0 && !s.WholeQueue }

// isStream asks the metadata about a queue of this cluster, and otherwise the source.
func (s *shovel) isStream(queue string) (is bool, err error) {
	if _, named := s.ConsumerArgs[stream.OffsetHeader]; named {
		return true, nil
	}
	if s.from.URI.Local {
		s.View(func(st *state.State) {
			q, ok := st.Queue(s.from.VHost, queue)
			is = ok && q.Type == state.Stream
		})
		return is, nil
	}
	if s.position.noStream { // the source logs each question as an error
		return false, nil
	}
	is, err = s.from.IsStream(queue)
	s.position.noStream = err == nil && !is
	return is, err
}

// declaresSource reports whether a missing source is declared. A stream that was deleted must not come back as a queue
// of another type, which would keep its owner from declaring it again.
func (s *shovel) declaresSource(queue string) bool {
	wasStream := strings.HasPrefix(s.position.read().Source, fmt.Sprintf("%q %q ", s.from.VHost, queue))
	return !s.Source.Predeclared && (!wasStream || s.Source.QueueArgs[state.ArgQueueType] == "stream")
}

// streamName is state.Position.Source. It has three lines: the stream with its first offset, its cluster's name, and
// that cluster's addresses.
func (s *shovel) streamName(queue string) string {
	var hosts []string
	for _, u := range s.Source.URIs {
		hosts = append(hosts, net.JoinHostPort(u.Host, u.Port))
	}
	start := fmt.Sprint(s.ConsumerArgs[stream.OffsetHeader])
	return fmt.Sprintf("%q %q %q\n%q\n%q", s.from.VHost, queue, start, s.from.Cluster(), hosts)
}

// sameStream compares two results of streamName. A cluster may get another name or other addresses; with both, only
// the messages can tell (claimPosition).
func sameStream(a, b string) bool {
	x, y := strings.Split(a, "\n"), strings.Split(b, "\n")
	return sameStart(a, b) && (x[1] == y[1] || x[2] == y[2])
}

// sameStart is sameStream without regard to the cluster.
func sameStart(a, b string) bool {
	x, y := strings.Split(a, "\n"), strings.Split(b, "\n")
	return len(x) == 3 && len(y) == 3 && explicit(x[0]) == explicit(y[0])
}

// explicit spells out the default start in the first line of a streamName.
func explicit(line string) string {
	if rest, unnamed := strings.CutSuffix(line, ` "<nil>"`); unnamed {
		return rest + ` "next"`
	}
	return line
}

// streamCursor follows the offsets of an attempt that reads a stream.
type streamCursor struct {
	name     string
	due      int64 // the offset that should come next; 0: any
	caughtUp bool  // it began at the stream's end
	// received is the position behind the last delivery, and passed is that behind the last one that was moved or kept.
	// underWay are the positions behind the deliveries in between.
	received, passed bridge.StreamPosition
	underWay         []bridge.StreamPosition
}

// fingerprint is never 0. It leaves out the headers, which a broker may encode differently each time.
func fingerprint(d *amqpclient.Received) uint64 {
	id := property.Edit(d.Properties).Text(property.MessageID)
	return 1<<32 | uint64(crc32.Update(d.BodySum(), crc32.IEEETable, []byte(id)))
}

// checkPosition returns a position in the stream as it is now. A stream that was deleted and declared again is
// shorter than the position, or has another message before it. AMQP offers no other way to tell.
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

// claimPosition decides on a position that was noted under another cluster name and other addresses. That may have been
// this cluster. A start that moves on with the stream or the time would then skip messages, so the position is given up
// only if the stream contradicts it. Any other start repeats messages at worst.
func (s *shovel) claimPosition(ctx context.Context, queue string, at state.Position, end int64) (state.Position, error) {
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

// enterStream returns the arguments of a consumer that starts at the shovel's position. A shovel without a position whose
// start moves on with the stream or the time replicates its offset first, or its next attempt would skip messages.
func (s *shovel) enterStream(ctx context.Context, queue string) (door.Table, error) {
	args := bridge.Table(s.ConsumerArgs)
	if _, chosen := args[stream.AwaitCopies]; !chosen && amqpclient.TakesResends(s.from.Server) {
		args[stream.AwaitCopies] = true // it never comes back to an offset that it has passed
	}
	s.cursor = &streamCursor{name: s.streamName(queue)}
	end, err := s.from.StreamEnd(ctx, queue, emptyStreamDoubt)
	if errors.Is(err, bridge.ErrSilentStream) && amqpclient.TakesResends(s.from.Server) {
		s.progress.Warn("shovel goes on without knowing where its stream ends", err)
		end, err = unknownEnd, nil
	}
	if err != nil {
		return nil, fmt.Errorf("find the end of stream '%s': %w", queue, err)
	}
	at, err := s.claimPosition(ctx, queue, s.position.read(), end)
	if err != nil {
		return nil, err
	}
	start := args[stream.OffsetHeader]
	unknown := at.Source == state.UnknownPosition(queue).Source
	if unknown {
		s.progress.Warn("shovel copies messages of its stream again, so that it skips none",
			errors.New("its offset is unknown: it was adopted or restored, or a release before 0.3 has run it"))
	}
	_, named := start.(string)
	offset, numbered := start.(int64)
	atEnd := start == nil || start == "next" || named && start != "first" && end == 0
	switch {
	case unknown && (start == nil || named): // these starts move on with the stream or with the time
		at.Next, at.Last = 0, 0
	case !sameStream(at.Source, s.cursor.name) && atEnd && end != unknownEnd:
		at.Next, at.Last = end, 0
	case !sameStream(at.Source, s.cursor.name) && atEnd:
		at.Last = 0
		if at.Next, err = s.nearEnd(ctx, queue); err != nil {
			return nil, err
		}
	case !sameStream(at.Source, s.cursor.name) && named && !atEnd && start != "first":
		if at.Next, err = s.from.StreamStart(ctx, queue, start, end); err != nil {
			return nil, fmt.Errorf("find the start %q in stream '%s': %w", start, queue, err)
		}
		at.Last = 0
		if at.Next == unknownEnd {
			return args, nil
		}
	case !sameStream(at.Source, s.cursor.name) && numbered && offset >= 0 && offset <= end && end != unknownEnd:
		at.Next, at.Last = offset, 0 // from now on a stream that is declared again is recognised
	case !sameStream(at.Source, s.cursor.name):
		return args, nil // the first delivery tells where that is
	}
	if at, err = s.checkPosition(ctx, queue, at, end); err != nil {
		return nil, err
	}
	if s.WholeQueue && at.Source != "" {
		s.count.left = min(s.count.left, end-at.Next)
	}
	s.position.change(func(p *state.Position) { p.Source, p.Next, p.Last = s.cursor.name, at.Next, at.Last })
	args[stream.OffsetHeader], s.cursor.due = at.Next, at.Next
	s.cursor.caughtUp, s.cursor.received = at.Next >= end, bridge.StreamPosition{Next: at.Next, Last: at.Last}
	return args, s.position.replicate(ctx)
}

// nearEnd returns an offset that is not behind the end of a stream that has lost its last message. It is before the end
// by as many messages as are lost, so the shovel may copy that many old ones, and skips none.
func (s *shovel) nearEnd(ctx context.Context, queue string) (int64, error) {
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

// delivered notes the offset of a message from a stream, and returns the position just before that message.
func (s *shovel) delivered(ctx context.Context, d *amqpclient.Received) (before bridge.StreamPosition) {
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

// noteGap logs the offsets that the stream has passed over. RabbitMQ uses single offsets for records of its own.
func (s *shovel) noteGap(offset int64) {
	due := s.cursor.due
	s.cursor.due = offset + 1
	_, filtered := s.ConsumerArgs["x-stream-filter"]
	if due == 0 || offset <= due || filtered || offset == due+1 && !amqpclient.TakesResends(s.from.Server) {
		return
	}
	s.progress.Warn("shovel has missed messages of its stream",
		fmt.Errorf("the stream has removed or lost the offsets %d to %d: check its retention and messages_lost", due, offset-1))
}

// passed advances the position in the stream by n deliveries, but not beyond an unroutable message that the shovel keeps.
func (s *shovel) passed(n int, oldestKept *bridge.StreamPosition) {
	if n > 0 {
		s.cursor.passed, s.cursor.underWay = s.cursor.underWay[n-1], s.cursor.underWay[n:]
	}
	at := cmp.Or(oldestKept, &s.cursor.passed)
	s.position.change(func(p *state.Position) { p.Next, p.Last = at.Next, at.Last })
}

// moved counts messages that have arrived.
func (s *shovel) moved(n int) {
	if s.count.left > 0 {
		s.count.left -= int64(n)
	}
	if s.countsMessages() {
		s.position.change(func(p *state.Position) { p.Moved = s.Count - s.count.left })
	}
}
