package adopt

import (
	"context"
	"errors"
	"sync"

	"warren/dataplane/amqp"
	"warren/dataplane/broker/bridge"
	"warren/dataplane/broker/transfer"
	"warren/dataplane/stream"
)

// A stream is copied, not emptied. The copy goes on where the destination ends, so it can be repeated at any time (adoption.md, Streams).

func (q queue) isStream() bool { return q.Type == "stream" }

// copyStreams brings the destination's streams up to date, in rounds until one finds at most so many messages. Unlike a
// queue, a stream is never given up: new messages would take the offsets of those that are missing.
func (c *carrier) copyStreams(ctx context.Context, streams []string, most int64) error {
	return eachQueue(ctx, c.from, streams, func(_ *looker, name string) error {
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

// copyStream copies what the source has now, and returns by how many offsets the destination was behind.
func (c *carrier) copyStream(ctx context.Context, name string) (found int64, err error) {
	var have int64
	var errHave error
	var asking sync.WaitGroup
	asking.Go(func() { have, errHave = c.to.StreamEnd(ctx, name, idle) })
	end, err := c.from.StreamEnd(ctx, name, idle)
	asking.Wait()
	if err = errors.Join(err, errHave); err != nil {
		return 0, err
	}
	c.ledger.update(name, func(t *tally) { t.copied, t.copiedTo = true, end })
	if end <= have {
		return 0, nil
	}
	source, err := c.from.Channel()
	if err != nil {
		return 0, err
	}
	defer source.Close()
	to := c.addresser(name)
	defer to.close()
	to.hashes = nil // a message keeps its stream, or it would not keep its offset
	reached := make(chan struct{})
	reach := sync.OnceFunc(func() { close(reached) })
	flow := bridge.Flow{
		Source: source, Queue: name, Arguments: amqp.Table{stream.OffsetHeader: have}, Window: window, Count: -1, Mode: transfer.OnConfirm,
		Open: to.open, Prepare: to.prepare, Attempts: 1, Idle: bridge.StreamPatience, Pause: reached, Refused: c.refused,
		Moved: func(n int) {
			c.ledger.update(name, func(t *tally) { t.found += uint64(n) })
			c.ledger.moved(name, n)
			c.moved(n)
		},
		Address: func(d *amqp.Received) bridge.Letter {
			if offset, _ := bridge.Offset(d); offset >= end-1 {
				reach()
			}
			return to.address(d)
		},
	}
	return end - have, flow.Run(ctx)
}
