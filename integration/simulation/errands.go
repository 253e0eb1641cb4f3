package simulation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
)

// errandPrefix is part of the name of all that an errand makes, and of the queues that its bridges make.
const errandPrefix = "errand "

// longestHold is the longest pause that ends by itself, of a shovel or link whose nodes have died several times in a row.
const longestHold = 16 * time.Minute

// errandTime is how long an errand may go on after the last fault. Its bridge may be held back, and a shovel that
// counts may wait two minutes for what its predecessor held.
const errandTime = longestHold + 4*time.Minute

// errand is an operator who sets up a shovel or link, changes it while messages are under way, and removes it. Every
// confirmed message must arrive. The operator repeats each step, on any node, until it succeeds.
type errand struct {
	*clients
	ctx  context.Context
	rng  *rand.Rand
	name string
	// vhost is where its clients connect; empty: the default virtual host.
	vhost string
	sent  int
	owed  map[string]bool // the bodies that were confirmed, and have not arrived
	// meant sets the parameter to its last value again: an earlier change that got no answer may take effect late.
	meant func() error
}

// runErrands runs one errand after the other. It ends the last one even after the publishers have stopped.
func (s *clients) runErrands(rng *rand.Rand) {
	for round := 0; s.pace.rest(s.ctx, rng) == nil && len(s.h.Complaints()) == 0; round++ {
		e := &errand{clients: s, ctx: s.done, rng: rng, name: fmt.Sprint(errandPrefix, round), owed: map[string]bool{}}
		oneOf(rng, e.moveBacklog, e.followExchange, e.followExchange, e.copyStream, e.federateExchange, e.federateExchange)()
		e.removeAll(e.name + " ")
	}
}

// tidyErrands removes what requests without an answer have made after their errand's end.
func (s *clients) tidyErrands(rng *rand.Rand) {
	e := &errand{clients: s, ctx: context.Background(), rng: rng, name: "the last errand"}
	e.removeAll(errandPrefix)
}

// step repeats a step until it succeeds. If that takes too long after the faults, it complains and ends the errand.
func (e *errand) step(what string, try func() error) {
	var calm time.Time
	for pause := 20 * time.Millisecond; e.ctx.Err() == nil; pause = min(2*pause, 2*time.Second) {
		err := try()
		if err == nil {
			e.c.Note(e.name + ": " + what)
			return
		}
		if e.clients.ctx.Err() == nil || calm.IsZero() {
			calm = time.Now()
		}
		if time.Since(calm) > errandTime {
			e.h.complain("an errand does not end, though nothing is broken\n%s: %s: %v", e.name, what, err)
			ended, cancel := context.WithCancel(e.ctx)
			cancel()
			e.ctx = ended
		}
		_ = sleep(e.ctx, pause) // the loop ends with the context
	}
}

// ask gives an operator's request to any node of a cluster.
func (e *errand) ask(c *Cluster, do func(context.Context, admin.Node) error) error {
	return oneOf(e.rng, c.Nodes...).Ask(do)
}

// on is a step on a new channel in confirm mode.
func (e *errand) on(c *Cluster, what string, use func(context.Context, *rabbit.Channel) error) {
	e.step(what, func() error { return e.connect(c, use) })
}

func (e *errand) connect(c *Cluster, use func(context.Context, *rabbit.Channel) error) error {
	conn, err := oneOf(e.rng, c.Nodes...).dialInto(cmp.Or(e.vhost, "/"), nil)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(e.ctx, 20*time.Second)
	closed := make(chan struct{})
	context.AfterFunc(ctx, func() {
		defer close(closed)
		_ = conn.CloseDeadline(time.Now().Add(2 * time.Second))
	})
	defer func() { cancel(); <-closed }()
	ch, err := conn.Channel()
	if err != nil {
		return err
	}
	if err := ch.Confirm(false); err != nil {
		return err
	}
	return use(ctx, ch)
}

func (e *errand) declare(c *Cluster, suffix string, args rabbit.Table) (queue string) {
	queue = e.name + " " + suffix
	e.on(c, "declare "+queue, func(_ context.Context, ch *rabbit.Channel) error {
		_, err := ch.QueueDeclare(queue, true, false, false, false, args)
		return err
	})
	return queue
}

// set gives a parameter of the errand a value.
func (e *errand) set(component, format string, args ...any) {
	change := admin.ParameterChange{VHost: "/", Component: component, Name: e.name + " ", Value: fmt.Sprintf(format, args...)}
	e.meant = func() error {
		return e.ask(e.c, func(ctx context.Context, a admin.Node) error { return admin.SetParameter.Do(ctx, a, change) })
	}
	e.step("set "+component+" "+change.Value, e.meant)
}

// assertEvery leaves a bridge the time to start, since each setting restarts it. After a silent runner, a start waits
// for that node's lease.
const assertEvery = 20 * time.Second

var errUnrouted = errors.New("the message has reached no queue")

// send publishes a few messages, each until a queue has confirmed it. It returns how many.
func (e *errand) send(c *Cluster, exchange, key string) (count int) {
	count = 1 + e.rng.IntN(12)
	left, asserted := count, time.Now()
	e.on(c, fmt.Sprintf("publish %d messages", count), func(ctx context.Context, ch *rabbit.Channel) error {
		for returned := ch.NotifyReturn(make(chan rabbit.Return, 1)); left > 0; left-- {
			body := fmt.Sprint(e.name, "/", e.sent)
			m := rabbit.Publishing{DeliveryMode: rabbit.Persistent, Body: []byte(body)}
			d, err := ch.PublishWithDeferredConfirm(exchange, key, true, false, m)
			if err != nil {
				return err
			}
			if ok, err := d.WaitContext(ctx); !ok || len(returned) > 0 {
				if e.meant != nil && time.Since(asserted) > assertEvery {
					err, asserted = errors.Join(err, e.meant()), time.Now()
				}
				return errors.Join(errUnrouted, err)
			}
			e.owed[body] = true
			e.sent++
		}
		return nil
	})
	return count
}

// collect consumes a queue until nothing is owed. After each attempt in vain it calls elsewhere, if that is not nil.
func (e *errand) collect(queue string, elsewhere func()) {
	e.step("all messages have arrived", func() error {
		err := e.drain(e.c, queue)
		if len(e.owed) > 0 && elsewhere != nil {
			elsewhere()
		}
		if len(e.owed) > 0 {
			return fmt.Errorf("%q are missing (%v)", slices.Sorted(maps.Keys(e.owed)), err)
		}
		return nil
	})
}

// drain takes messages until nothing is owed, or none has come for a second.
func (e *errand) drain(c *Cluster, queue string) error { return e.drainFrom(c, queue, false) }

// drainFrom is drain for a queue that may be a stream, which is read from its beginning.
func (e *errand) drainFrom(c *Cluster, queue string, isStream bool) error {
	return e.connect(c, func(ctx context.Context, ch *rabbit.Channel) error {
		var arguments rabbit.Table
		if isStream {
			arguments = rabbit.Table{"x-stream-offset": "first"}
			if err := ch.Qos(mostPrefetch, 0, false); err != nil {
				return err
			}
		}
		in, err := ch.Consume(queue, "", false, false, false, false, arguments)
		for err == nil && len(e.owed) > 0 {
			select {
			case d, open := <-in:
				if !open {
					return rabbit.ErrClosed
				}
				delete(e.owed, string(d.Body))
				err = d.Ack(false)
			case <-time.After(time.Second):
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		return err
	})
}

// queues are those of a cluster that have a text in their names.
func (e *errand) queues(c *Cluster, text string) (names []string, err error) {
	err = e.ask(c, func(ctx context.Context, a admin.Node) error {
		all, err := admin.ListQueues.All(ctx, a, admin.QueueQuery{VHost: "/"})
		for _, q := range all {
			if strings.Contains(q.Name, text) {
				names = append(names, q.Name)
			}
		}
		return err
	})
	return names, err
}

// parameters are those that begin with a prefix.
func (e *errand) parameters(prefix string) (names []admin.ParameterName, err error) {
	err = e.ask(e.c, func(ctx context.Context, a admin.Node) error {
		all, err := admin.ListParameters.All(ctx, a, admin.AccessQuery{VHost: "/"})
		for _, p := range all {
			if strings.HasPrefix(p.Name, prefix) {
				names = append(names, admin.ParameterName{VHost: "/", Component: p.Component, Name: p.Name})
			}
		}
		return err
	})
	return names, err
}

// removeAll clears the parameters, leaves their bridges the time to remove their own queues, and deletes the rest.
func (e *errand) removeAll(prefix string) {
	e.step("the parameters are cleared", func() error {
		names, err := e.parameters(prefix)
		for _, name := range names {
			clear := func(ctx context.Context, a admin.Node) error { return admin.ClearParameter.Do(ctx, a, name) }
			err = errors.Join(err, e.ask(e.c, clear))
		}
		return err
	})
	e.step("the policies are cleared", func() error {
		return e.ask(e.c, func(ctx context.Context, a admin.Node) error {
			all, err := admin.ListPolicies.All(ctx, a, admin.ObjectName{VHost: "/"})
			for _, p := range all {
				if strings.HasPrefix(p.Name, prefix) {
					err = errors.Join(err, admin.ClearPolicy.Do(ctx, a, admin.ObjectName{VHost: "/", Name: p.Name}))
				}
			}
			return err
		})
	})
	_ = sleep(e.ctx, time.Second) // the next steps end with the context
	for _, c := range []*Cluster{e.c, e.c.far} {
		if c == nil { // only errands with bridges have a far cluster
			continue
		}
		e.on(c, "the queues are deleted", func(_ context.Context, ch *rabbit.Channel) error {
			names, err := e.queues(c, prefix)
			for _, name := range names {
				_, failed := ch.QueueDelete(name, false, false, false)
				err = errors.Join(err, failed)
			}
			return err
		})
	}
}
