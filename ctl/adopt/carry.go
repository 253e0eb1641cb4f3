package adopt

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/broker/bridge"
	"warren/dataplane/broker/transfer"
)

const (
	// lanes is how many queues are worked on at once.
	lanes = 16
	// window is how many messages of a queue are under way, and so come twice after a failure; fewer if they are large.
	window      = 1000
	windowBytes = 8 << 20
	// idle is how long a message is waited for that was counted: it may have expired.
	idle = 250 * time.Millisecond
	// inletPrefix begins the names of the exchanges through which messages go back to the old cluster.
	inletPrefix = "warren.adopt."
)

// eachQueue looks at queues, several at once, and calls f for each. A failure does not keep the others from their turn; the first is returned.
func eachQueue(ctx context.Context, c *bridge.Connection, queues []string, f func(amqp.Queue) error) error {
	var next atomic.Int64
	var wg sync.WaitGroup
	failures := make([]error, len(queues))
	for range min(lanes, len(queues)) {
		wg.Go(func() {
			l := looker{conn: c}
			defer l.close()
			for i := int(next.Add(1)) - 1; i < len(queues) && ctx.Err() == nil; i = int(next.Add(1)) - 1 {
				q, err := l.look(queues[i])
				if err == nil {
					err = f(q)
				}
				if err != nil {
					failures[i] = fmt.Errorf("queue '%s': %w", queues[i], err)
				}
			}
		})
	}
	wg.Wait()
	return cmp.Or(ctx.Err(), cmp.Or(failures...))
}

// looker asks for the sizes of queues on a channel that it opens again after a refusal.
type looker struct {
	conn *bridge.Connection
	ch   *amqp.Channel
}

func (l *looker) look(name string) (q amqp.Queue, err error) {
	if l.ch == nil || l.ch.IsClosed() {
		if l.ch, err = l.conn.Channel(); err != nil {
			return q, err
		}
	}
	return l.ch.QueueDeclarePassive(name, false, false, false, false, nil)
}

// open returns a channel whose messages go to one queue; in the old cluster, through the exchange inlet.
func (l *looker) open(queue, inlet string) (*amqp.Channel, error) {
	if _, err := l.look(queue); err != nil { // this also tells Warren which queue the channel's messages are for
		return nil, fmt.Errorf("find it in the other cluster: %w", err)
	}
	if l.conn.URI.Local {
		return l.ch, nil
	}
	err := cmp.Or(l.ch.ExchangeDeclare(inlet, "fanout", false, true, false, false, nil), l.ch.QueueBind(queue, "", inlet, false, nil))
	if err != nil {
		return nil, fmt.Errorf("bind it to exchange '%s' in the old cluster: %w", inlet, err)
	}
	return l.ch, nil
}

func (l *looker) close() {
	if l.ch != nil {
		_ = l.ch.Close() // whatever was not confirmed on it is moved again
	}
}

// carrier moves messages between queues of the same name.
type carrier struct {
	from, to *bridge.Connection
	// impersonates: the old cluster takes messages with any user_id.
	impersonates bool
	moved        func(int)
	// refused is told why a round does not end, and nil when it goes on. It says whether to keep waiting.
	refused func(error) (wait bool)
	windows map[string]int // by queue, where the size of the messages is known
}

// weigh fits the windows to the average size of each queue's messages.
func (c *carrier) weigh(ctx context.Context, from side) error {
	all, err := from.queues(ctx, true)
	c.windows = map[string]int{}
	for _, q := range all {
		if q.Bytes > 0 {
			c.windows[q.Name] = int(min(max(windowBytes*q.Messages/q.Bytes, 1), window))
		}
	}
	return err
}

func (c *carrier) close() {
	c.from.Close()
	c.to.Close()
}

// carry moves the messages that were counted in a queue. It goes on through refusals, and tells of them.
func (c *carrier) carry(ctx context.Context, q amqp.Queue, refused func(error)) (err error) {
	to := looker{conn: c.to}
	defer to.close()
	inlet := fmt.Sprintf("%s%.12x", inletPrefix, sha256.Sum256([]byte(q.Name)))
	flow := bridge.Flow{
		Reopen: func() (*amqp.Channel, error) { return to.open(q.Name, inlet) }, Window: min(cmp.Or(c.windows[q.Name], window), q.Messages),
		Mode: transfer.OnConfirm, Count: int64(q.Messages), Idle: idle, Moved: c.moved, Refused: refused,
		Address: func(d *amqp.Delivery) bridge.Letter {
			return bridge.Letter{Exchange: d.Exchange, Key: d.RoutingKey, Mandatory: true, Publishing: bridge.Copy(d)}
		},
	}
	if flow.Destination, err = flow.Reopen(); err != nil {
		return err
	}
	if !c.to.URI.Local {
		defer func() { _ = flow.Destination.ExchangeDelete(inlet, false, false) }() // or the next attempt does
		flow.Address = func(d *amqp.Delivery) bridge.Letter { return c.backward(d, q.Name, inlet) }
	}
	if flow.Source, err = c.from.Channel(); err != nil {
		return err
	}
	defer flow.Source.Close() // returns what was delivered beyond the count
	if err := flow.Source.Qos(flow.Window, 0, false); err != nil {
		return err
	}
	if flow.Deliveries, err = flow.Source.Consume(q.Name, moverName, false, false, false, false, nil); err != nil {
		return err
	}
	return flow.Run(ctx)
}

// backward addresses a message to one queue of the old cluster, and keeps its routing key. Its own exchange might lead to other queues, too.
func (c *carrier) backward(d *amqp.Delivery, queue, inlet string) bridge.Letter {
	l := bridge.Letter{Key: d.RoutingKey, Mandatory: true, Publishing: bridge.Copy(d)}
	if d.Exchange != "" || d.RoutingKey != queue || d.Headers["CC"] != nil || d.Headers["BCC"] != nil {
		if l.Exchange = inlet; d.Exchange != inlet {
			bridge.SetHeader(&l.Publishing, "x-original-exchange", d.Exchange)
		}
	}
	if l.UserId != "" && l.UserId != c.to.URI.User && !c.impersonates {
		bridge.SetHeader(&l.Publishing, "x-original-user-id", l.UserId)
		l.UserId = ""
	}
	return l
}

// keep uses queues in both clusters until ctx ends, so that those with x-expires stay although they have no consumers.
func (c *carrier) keep(ctx context.Context, queues []string) {
	for pause(ctx, time.Second/2) {
		_ = c.find(ctx, queues) // a round reports what is wrong
	}
}

// find makes sure that queues answer in both clusters.
func (c *carrier) find(ctx context.Context, queues []string) error {
	found := func(amqp.Queue) error { return nil }
	return cmp.Or(eachQueue(ctx, c.from, queues, found), eachQueue(ctx, c.to, queues, found))
}
