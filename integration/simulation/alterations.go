package simulation

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/dataplane/door"
)

const (
	// loadLead is how long the clients may have worked when an alteration begins.
	loadLead = 50 * time.Millisecond
	// alterationPause is the longest time between two alterations, in which faults meet the queue's backlog.
	alterationPause = 3 * time.Second
)

// alterations is an errand in which an operator alters a queue again and again while clients use it. The queue begins as a transient one.
// Every message that was confirmed since it became durable must arrive, and every declaration since the last finish must be admitted.
type alterations struct {
	*errand
	queue     string
	arguments rabbit.Table
	admitted  []declaration
}

// declaration is how a client declares the queue.
type declaration struct {
	durable   bool
	arguments rabbit.Table
}

// alterableArguments have values that neither drop nor refuse a message of the errand.
var alterableArguments = []struct {
	key   string
	value any
}{
	{"x-queue-type", "quorum"}, {"x-queue-type", "quorum"}, {"x-max-priority", int64(3)}, {"x-single-active-consumer", true},
	{"x-message-ttl", int64(86_400_000)}, {"x-max-length", int64(1_000_000)}, {"x-dead-letter-exchange", "amq.fanout"},
}

// runAlterations runs one such errand after the other. It ends the last one even after the publishers have stopped.
func (s *clients) runAlterations(rng *rand.Rand) {
	for round := 0; s.pace.rest(s.ctx, rng) == nil && len(s.h.Complaints()) == 0; round++ {
		e := &errand{clients: s, ctx: s.done, rng: rng, name: fmt.Sprint(errandPrefix, "of alterations ", round), owed: map[string]bool{}}
		a := &alterations{errand: e, queue: e.name + " queue", arguments: rabbit.Table{}}
		a.begin()
		for left := 4 + rng.IntN(12); left > 0 && s.ctx.Err() == nil; left-- {
			a.alterUnderLoad()
			a.declareAgain()
		}
		a.collect(a.queue, nil)
		a.on(a.c, "the queue is deleted", func(_ context.Context, ch *rabbit.Channel) error {
			_, err := ch.QueueDelete(a.queue, false, false, false)
			return err
		})
	}
}

// begin declares the queue as transient, gives it a message that is not owed, and makes it durable. A fault may delete the queue before that.
func (a *alterations) begin() {
	a.admitted = []declaration{{}, {durable: true}}
	a.on(a.c, "the queue has become durable", func(_ context.Context, ch *rabbit.Channel) error {
		if _, err := ch.QueueDeclare(a.queue, false, false, false, false, nil); err != nil {
			return err
		}
		early := rabbit.Publishing{DeliveryMode: rabbit.Persistent, Body: []byte(a.name + "/early")}
		return errors.Join(ch.Publish("", a.queue, false, false, early), a.request(a.errand, admin.AlterRequest{Durable: true}))
	})
}

// request asks any node for an alteration. A refusal is an error, since each of them ends when the faults are mended.
func (a *alterations) request(e *errand, change admin.AlterRequest) error {
	change.VHost, change.Name = "/", a.queue
	return e.ask(e.c, func(ctx context.Context, node admin.Node) error {
		if _, err := admin.PlanAlterations.All(ctx, node, change); err != nil {
			return err
		}
		_, err := admin.AlterQueues.All(ctx, node, change)
		return err
	})
}

// alterUnderLoad sets or unsets one argument, while a client publishes and sometimes consumes. It first ends the former declarations if
// there is no place for another one.
func (a *alterations) alterUnderLoad() {
	if len(a.admitted) > 4 {
		a.step("the former declarations have ended", func() error { return a.request(a.errand, admin.AlterRequest{Finish: true}) })
		a.admitted = a.admitted[len(a.admitted)-1:]
	}
	// A history may leave a classic queue with fewer copies than the quorum queue had, which needs consent.
	argument, change := oneOf(a.rng, alterableArguments...), admin.AlterRequest{Force: true}
	a.arguments = maps.Clone(a.arguments)
	if _, isSet := a.arguments[argument.key]; isSet {
		delete(a.arguments, argument.key)
		change.Unset = []string{argument.key}
	} else {
		a.arguments[argument.key] = argument.value
		change.Set = door.Table{argument.key: argument.value}.Describe()
	}
	a.admitted = append(a.admitted, declaration{true, a.arguments})

	operator := &errand{clients: a.clients, ctx: a.ctx, rng: fork(a.rng), name: a.name}
	var altering sync.WaitGroup
	altering.Go(func() {
		_ = sleep(operator.ctx, upTo(operator.rng, loadLead)) // the step ends with the context
		operator.step(fmt.Sprint("the arguments are ", a.arguments), func() error { return a.request(operator, change) })
	})
	for range 2 {
		a.send(a.c, "", a.queue)
		if a.rng.IntN(3) == 0 {
			_ = a.drain(a.c, a.queue) // the errand's end collects the rest
		}
	}
	altering.Wait()
	_ = sleep(a.ctx, upTo(a.rng, alterationPause))
}

// declareAgain declares the queue in one of the ways that it must admit.
func (a *alterations) declareAgain() {
	d := oneOf(a.rng, a.admitted...)
	a.on(a.c, fmt.Sprint("the queue is declared with ", slices.Sorted(maps.Keys(d.arguments))), func(_ context.Context, ch *rabbit.Channel) error {
		_, err := ch.QueueDeclare(a.queue, d.durable, false, false, false, d.arguments)
		if refusal, ok := errors.AsType[*rabbit.Error](err); ok && refusal.Code == rabbit.PreconditionFailed {
			a.h.complain("an altered queue refuses a declaration that it must admit\n%s with %+v: %v", a.queue, d, err)
			return nil
		}
		return err
	})
}
