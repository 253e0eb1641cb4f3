//go:build soak

package life

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
)

// clients runs the applications, and judges what they suffer.
type clients struct {
	t      *record
	c      *cluster.Cluster
	ctx    context.Context
	cancel context.CancelFunc
	all    sync.WaitGroup

	mu       sync.Mutex
	served   map[string]time.Time // by client: when it last got something done
	victim   int                  // the node that the present fault harms, or 0
	cost     cost
	reported map[string]bool // during the present fault
}

// cost is what a fault has meant for the clients.
type cost struct {
	closed         int
	longestConfirm time.Duration
}

// work is what a client does on one connection. It calls served whenever it has got something done.
type work func(ch *amqp.Channel, served func()) error

func newClients(ctx context.Context, t *record, c *cluster.Cluster) *clients {
	w := &clients{t: t, c: c, served: map[string]time.Time{}, reported: map[string]bool{}}
	w.ctx, w.cancel = context.WithCancel(ctx)
	t.Cleanup(w.stop)
	return w
}

func (w *clients) stop() {
	w.cancel()
	w.all.Wait()
}

// repeat runs a client again and again, with a pause between its turns.
func (w *clients) repeat(name string, gap time.Duration, turn func(served func())) {
	served := func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.served[name] = time.Now()
	}
	served()
	w.all.Go(func() {
		for pause(w.ctx, gap) {
			turn(served)
		}
	})
}

// stay keeps a client on one node, so that each node always has some to lose.
func (w *clients) stay(name string, node int, do work) {
	w.repeat(name, time.Second, func(served func()) {
		w.session(w.ctx, name, node, "", func(ch *amqp.Channel) error { return do(ch, served) })
	})
}

// stayBusy is like stay, for a client that reads its socket only now and then.
func (w *clients) stayBusy(name string, node int, do work) {
	w.repeat(name, time.Second, func(served func()) {
		w.sessionOver(w.ctx, dialBusy, name, node, "", func(ch *amqp.Channel) error { return do(ch, served) })
	})
}

// session lends a channel of a new connection, and reports whether all went well. The end of the context cuts the connection.
func (w *clients) session(ctx context.Context, name string, node int, vhost string, use func(*amqp.Channel) error) bool {
	return w.sessionOver(ctx, dialPlain, name, node, vhost, use)
}

func (w *clients) sessionOver(ctx context.Context, dial dialer, name string, node int, vhost string, use func(*amqp.Channel) error) bool {
	socket, err := dial(w.c.Address(node))
	if err != nil {
		w.suffer(name, node, refused, err)
		return false
	}
	defer socket.Close()
	defer context.AfterFunc(ctx, func() { _ = socket.Close() })()
	conn, err := amqp.DialConfig(w.c.URI(node)+vhost, amqp.Config{
		Heartbeat: 10 * time.Second, Dial: func(string, string) (net.Conn, error) { return socket, nil },
	})
	if err != nil {
		if ctx.Err() != context.Canceled {
			w.suffer(name, node, refused, err)
		}
		return false
	}
	defer conn.Close()
	reason := make(chan *amqp.Error, 1)
	ch, err := conn.Channel()
	if err == nil {
		ch.NotifyClose(reason)
		err = use(ch)
	}
	if err == nil || ctx.Err() == context.Canceled {
		return err == nil
	}
	if len(reason) > 0 {
		err = <-reason
	}
	if conn.IsClosed() {
		w.suffer(name, node, closed, cmp.Or(ctx.Err(), err))
	} else {
		w.suffer(name, node, failed, err)
	}
	return false
}

// mishap is what can happen to a client.
type mishap string

const (
	refused mishap = "cannot connect"
	closed  mishap = "is closed"
	failed  mishap = "gets an error"
)

// suffer judges a mishap. While a node is harmed, any request may fail, but the other nodes keep their clients. At all other times
// nothing may go wrong.
func (w *clients) suffer(name string, node int, what mishap, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if what == closed {
		w.cost.closed++
	}
	event := fmt.Sprintf("%s on node %d %s", name, node, what)
	switch {
	case w.reported[event], node == w.victim && what == refused:
	case node == w.victim, w.victim != 0 && what == failed:
		w.t.Logf("  %s: %v", event, err)
	default:
		w.t.Errorf("%s: %v", event, err)
	}
	w.reported[event] = true
}

// expect names the node that is harmed from now on, or 0, and returns the cost since the last call.
func (w *clients) expect(victim int) cost {
	w.mu.Lock()
	defer w.mu.Unlock()
	past := w.cost
	w.victim, w.cost = victim, cost{}
	clear(w.reported)
	return past
}

func (w *clients) confirmedAfter(d time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.cost.longestConfirm = max(w.cost.longestConfirm, d)
}

func (w *clients) servedSince(since time.Time) (err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for name, last := range w.served {
		if last.Before(since) {
			err = errors.Join(err, fmt.Errorf("%s has waited since %s", name, last.Format(time.TimeOnly)))
		}
	}
	return err
}
