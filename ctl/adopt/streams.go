package adopt

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"strings"
	"sync"
	"time"

	"warren/dataplane/broker/bridge"
	"warren/dataplane/broker/bridge/transfer"
	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/dataplane/message/property"
	"warren/dataplane/stream"
)

// This file copies streams. A stream is not emptied like a queue: the source keeps its messages, and the destination gets those that it
// lacks, if possible at the same offsets, so that consumers can resume at the offsets that they have stored. compare.go finds the lacking
// messages, and a checkpoint spares the next round that comparison.

// isStream reports whether the queue is a stream. A move copies only the messages that the destination's stream lacks, so the copy can be
// repeated at any time (adoption.md, Streams).

func (q queue) isStream() bool { return q.Type == "stream" }

var (
	errStreamSilent = errors.New("the stream has stopped delivering before its end")
	fingerprintSeed = maphash.MakeSeed()
)

// fingerprintedOffset returns a delivery's offset and fingerprint. The fingerprint leaves out the headers and the exchange, which change when a message
// moves back to RabbitMQ.
func fingerprintedOffset(d *amqpclient.Delivery) mark {
	offset, _ := bridge.Offset(d)
	id := property.Edit(d.Properties).Text(property.MessageID)
	both := [2]uint64{maphash.Bytes(fingerprintSeed, d.Body), maphash.String(fingerprintSeed, id)}
	return mark{offset, maphash.Comparable(fingerprintSeed, both)}
}

// checkpoint records that the destination has the source's messages up to last, so that the next round need not compare the streams. A mark
// is a message's offset with a hash of its body and message_id.
type checkpoint struct {
	last           mark
	destinationEnd int64 // a lower bound for the destination's end offset
}

// streamPair is the state of a stream in both clusters at one moment.
type streamPair struct {
	*messageMover
	name                      string
	sourceEnd, destinationEnd int64
	difference                // the source's offsets that the destination lacks
}

// copyStreams brings the destination's streams up to date, in rounds, until a round finds no more than most messages. Unlike a queue, a
// stream is never skipped after failures, because new messages would take the offsets of the missing ones.
func (c *messageMover) copyStreams(ctx context.Context, streams []string, most int64) error {
	return eachQueue(ctx, c.from, streams, func(_ *queueInspector, name string) error {
		for range copyRounds {
			if found, err := c.copyStream(ctx, name); err != nil || found <= most {
				return err
			}
		}
		if most == 0 {
			return errors.New("the stream still has publishers in the source cluster: point them to Warren")
		}
		return nil
	})
}

// copyStream copies what the destination lacks now, and returns how many offsets that was.
func (c *messageMover) copyStream(ctx context.Context, name string) (found int64, err error) {
	p, err := c.examineStream(ctx, name)
	if err != nil {
		return 0, err
	}
	found = p.before(p.sourceEnd)
	if found == 0 {
		return 0, nil
	}
	c.ledger.update(name, func(t *tally) { t.checkpoint = nil }) // after a failure it is unknown what has arrived
	return found, p.copy(ctx)
}

// examineStream finds out which messages of a stream the destination lacks. During a sweep, which moves late messages after the destination
// has begun to serve the clients, a stream that does not exist there lacks all of them.
func (c *messageMover) examineStream(ctx context.Context, name string) (p *streamPair, err error) {
	p = &streamPair{messageMover: c, name: name}
	var errDestination error
	var asking sync.WaitGroup
	asking.Go(func() { p.destinationEnd, errDestination = c.to.StreamEnd(ctx, name, idleTimeout) })
	p.sourceEnd, err = c.from.StreamEnd(ctx, name, idleTimeout)
	asking.Wait()
	// it was deleted, or redeclared as another type of queue
	if c.sweeping && (amqpclient.IsNotFound(errDestination) || amqpclient.HasReplyCode(errDestination, door.PreconditionFailed)) {
		errDestination = nil
	}
	if err = errors.Join(err, errDestination); err != nil {
		if strings.Contains(err.Error(), "running replica on the local node") {
			err = fmt.Errorf("%w; give it one on each node that warren adopt start has named, with rabbitmq-streams add_replica", err)
		}
		return nil, err
	}
	if at := c.ledger.tally(name).checkpoint; at != nil {
		if holds, err := p.holds(ctx, *at); holds || err != nil {
			p.difference = lacksFrom(at.last.offset + 1)
			return p, err
		}
	}
	return p, p.compare(ctx)
}

// holds reports whether a checkpoint is still valid: the source has the same message at its offset, and the destination has
// not become shorter. Once the destination serves clients, its length does not matter.
func (p *streamPair) holds(ctx context.Context, at checkpoint) (bool, error) {
	if p.sourceEnd <= at.last.offset || p.destinationEnd < at.destinationEnd && !p.sweeping {
		return false, nil
	}
	d, err := p.from.StreamMessage(ctx, p.name, at.last.offset)
	return d != nil && fingerprintedOffset(d) == at.last, err
}

// compare reads both streams, and sets a checkpoint if nothing is lacking.
func (p *streamPair) compare(ctx context.Context) error {
	source, destination := p.reader(ctx, p.from, p.sourceEnd), p.reader(ctx, p.to, p.destinationEnd)
	p.difference = compare(source, destination)
	var at *checkpoint
	if p.before(p.sourceEnd) == 0 {
		if last := source.at(max(p.sourceEnd-1, 0)); len(last) > 0 {
			at = &checkpoint{last[0], p.destinationEnd}
		}
	}
	if err := errors.Join(source.err, destination.err); err != nil {
		return fmt.Errorf("compare the stream in both clusters: %w", err)
	}
	p.ledger.update(p.name, func(t *tally) { t.checkpoint = at })
	if p.outdated > 0 {
		p.ledger.note(fmt.Sprintf("stream '%s': messages are not copied that are older than the oldest which its "+
			"retention has left in the other cluster", p.name))
	}
	return nil
}

// reader reads the stream in one cluster, up to an end.
func (p *streamPair) reader(ctx context.Context, c *bridge.Connection, end int64) *markReader {
	return &markReader{read: func(from int64, most int) (marks []mark, err error) {
		if from >= end {
			return nil, nil
		}
		flow := bridge.Flow{Window: min(most, window), Open: c.Channel, OnMoved: func(int) {}, OnRefused: func(error) {}}
		err = p.follow(ctx, c, from, flow, func(d *amqpclient.Delivery) (_ bridge.OutgoingMessage, enough bool) {
			m := fingerprintedOffset(d)
			if m.offset >= from && m.offset < end && len(marks) < most {
				marks = append(marks, m)
			}
			return bridge.OutgoingMessage{Drop: true}, len(marks) == most || m.offset >= end-1
		})
		p.ledger.locked(func() { p.ledger.progress = time.Now() })
		return marks, err
	}}
}

// follow runs a flow that reads the stream from an offset on, until address returns enough. Deliveries that are in flight then are still
// handled. follow fails if the stream stops delivering before that.
func (p *streamPair) follow(
	ctx context.Context, c *bridge.Connection, from int64, flow bridge.Flow,
	address func(*amqpclient.Delivery) (l bridge.OutgoingMessage, enough bool),
) error {
	reached, done := make(chan struct{}), false
	flow.Queue, flow.Arguments = p.name, door.Table{stream.OffsetHeader: from}
	if c == p.from && amqpclient.SupportsResends(c.ServerProperties) { // wait for absent copies, because a skipped message would not be counted as left
		flow.Arguments[stream.AwaitCopies] = true
	}
	flow.Count, flow.Mode, flow.Idle, flow.Pause = -1, transfer.OnConfirm, bridge.StreamTimeout, reached
	flow.Address = func(d *amqpclient.Delivery) bridge.OutgoingMessage {
		l, enough := address(d)
		if enough && !done {
			done = true
			close(reached)
		}
		return l
	}
	err := c.Do(func(ch *amqpclient.Channel) error {
		flow.Source = ch
		return flow.Run(ctx)
	})
	if err == nil && !done {
		return errStreamSilent
	}
	return err
}

// copy appends the missing messages to the destination. In Warren each message keeps its offset, unless that offset is in use.
func (p *streamPair) copy(ctx context.Context) error {
	to := p.addresser(p.name)
	defer to.close()
	to.hashes = nil // bypass hash exchanges: in another stream a message would lose its offset
	// next is the offset at which the destination would append. displaced is set when a message cannot keep its offset.
	at, next, displaced := checkpoint{destinationEnd: p.destinationEnd}, p.destinationEnd, false
	var underWay []bool // for each delivery in flight, whether it is copied
	flow := bridge.Flow{Window: window, Open: to.open, Prepare: to.prepare, Attempts: 1, OnRefused: p.refused}
	flow.OnMoved = func(n int) {
		copied := len(except(underWay[:n], func(is bool) bool { return !is }))
		underWay = underWay[n:]
		at.destinationEnd += int64(copied)
		p.ledger.update(p.name, func(t *tally) { t.found += uint64(copied) })
		p.ledger.moved(p.name, copied)
		p.moved(copied)
		if displaced && copied > 0 {
			displaced = false
			p.ledger.note(fmt.Sprintf("stream '%s' has other messages at the same offsets in the two clusters. Those that "+
				"were lacking follow behind them, at new offsets", p.name))
		}
	}
	err := p.follow(ctx, p.from, p.lacking[0].first, flow, func(d *amqpclient.Delivery) (bridge.OutgoingMessage, bool) {
		at.last = fingerprintedOffset(d)
		enough, lacks := at.last.offset >= p.sourceEnd-1, p.lacks(at.last.offset)
		underWay = append(underWay, lacks)
		if !lacks {
			return bridge.OutgoingMessage{Drop: true}, enough
		}
		l := to.address(d)
		if at.last.offset < next && l.Err == nil {
			displaced = true
			edited := property.Edit(l.Properties)
			edited.SetHeader(stream.OffsetHeader, next)
			l.Properties, l.Err = edited.Bytes()
		}
		if p.to.URI.IsLocal { // IsLocal means Warren, which can skip offsets; RabbitMQ can only append
			next = max(next, at.last.offset)
		}
		next++
		return l, enough
	})
	if err == nil {
		p.ledger.update(p.name, func(t *tally) { t.checkpoint = &at })
	}
	return err
}
