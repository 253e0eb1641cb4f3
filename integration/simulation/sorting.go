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
	"warren/dataplane/queue/selection"
)

// An operator moves and deletes dead letters by selection, while a client publishes more and another one consumes them.
// Nobody consumes from the targets, so in the end each message shows what has become of it.

const (
	sortingPrefix = "sorted "
	sortedSource  = sortingPrefix + "source"
	sortedParked  = sortingPrefix + "parked"
	sortedHome    = sortingPrefix + "home" // it drops its head when it is full
	homeRoom      = 15
	mostSorted    = 6000
)

// sortedKinds say where the messages of each kind are to go. No order selects the kind "stay".
var sortedKinds = map[string]*selection.Destination{"park": {To: sortedParked}, "back": {}, "drop": nil, "pick": nil, "stay": nil}

// sortedMessage is what the clients and the operator know of one message.
type sortedMessage struct {
	kind      string
	lot       int
	confirmed bool
	consumed  bool // an acknowledgement was sent
	picked    bool // by its id
	cleared   bool // a task that selected it has ended without a complaint
}

type sorting struct {
	*clients
	mu       sync.Mutex
	messages map[string]*sortedMessage // by body
	lots     int
	ordered  map[string]bool // by kind and lot
	done     map[string]int  // by kind, as the tasks have counted
}

func (s *clients) startSorting(seeds *rand.Rand, running *sync.WaitGroup) *sorting {
	so := &sorting{clients: s, messages: map[string]*sortedMessage{}, ordered: map[string]bool{}, done: map[string]int{}}
	source := oneOf(seeds, rabbit.Table{}, rabbit.Table{"x-max-priority": 2}, rabbit.Table{"x-queue-type": "quorum"},
		rabbit.Table{"x-delayed-retry-type": "all", "x-delayed-retry-min": 5000})
	so.eachQueue("declared", func(ch *rabbit.Channel, name string) error {
		args := map[string]rabbit.Table{sortedSource: source, sortedHome: {"x-max-length": homeRoom}}[name]
		_, err := ch.QueueDeclare(name, true, false, false, false, args)
		return err
	})
	for _, client := range []func(context.Context, *rabbit.Channel, *rand.Rand) error{so.publishLot, so.consumeOne} {
		rng := fork(seeds)
		s.senders.Go(func() {
			s.retry(s.ctx, s.c, rng, func(ctx context.Context, conn *rabbit.Connection) {
				ch, err := conn.Channel()
				for err == nil && s.pace.rest(ctx, rng) == nil {
					err = client(ctx, ch, rng)
				}
			})
		})
	}
	for range 2 {
		rng := fork(seeds)
		running.Go(func() {
			for s.pace.rest(s.ctx, rng) == nil {
				so.order(rng)
			}
		})
	}
	return so
}

func (s *sorting) eachQueue(what string, do func(ch *rabbit.Channel, name string) error) {
	s.c.await(recovery, "the operator's queues are "+what, func() error {
		conn := s.c.Nodes[0].Connect()
		defer conn.Close()
		ch, err := conn.Channel()
		if err != nil {
			return err
		}
		return errors.Join(do(ch, sortedSource), do(ch, sortedParked), do(ch, sortedHome))
	})
}

func (s *sorting) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *sorting) publishLot(ctx context.Context, ch *rabbit.Channel, rng *rand.Rand) error {
	const size = 10
	var lot int
	s.locked(func() { s.lots = min(s.lots+1, mostSorted/size); lot = s.lots })
	if lot == mostSorted/size {
		return nil
	}
	if err := ch.Confirm(false); err != nil {
		return err
	}
	var sent [size]sortedMessage
	var confirms []*rabbit.DeferredConfirmation
	death := rabbit.Table{"queue": sortedHome, "reason": "rejected", "exchange": "shop", "routing-keys": []any{"key"}}
	for i := range sent {
		body, kind := fmt.Sprintf("lot %d number %d.", lot, i), oneOf(rng, slices.Sorted(maps.Keys(sortedKinds))...)
		s.locked(func() { sent[i], s.messages[body] = sortedMessage{kind: kind, lot: lot}, &sent[i] })
		d, err := ch.PublishWithDeferredConfirmWithContext(ctx, "", sortedSource, false, false, rabbit.Publishing{
			DeliveryMode: rabbit.Persistent, Priority: uint8(i % 3), Body: []byte(body), Headers: rabbit.Table{"kind": kind, "x-death": []any{death}},
		})
		confirms = append(confirms, d)
		if err != nil {
			return err
		}
	}
	for i, d := range confirms {
		ok, err := d.WaitContext(ctx)
		s.locked(func() { sent[i].confirmed = ok })
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *sorting) consumeOne(ctx context.Context, ch *rabbit.Channel, rng *rand.Rand) error {
	d, ok, err := ch.Get(sortedSource, false)
	if err != nil || !ok {
		return err
	}
	if sleep(ctx, upTo(rng, 50*time.Millisecond)) != nil || rng.IntN(2) == 0 {
		return d.Nack(false, true)
	}
	s.locked(func() { s.messages[string(d.Body)].consumed = true })
	return d.Ack(false)
}

// order has any node deal with one kind of messages, of one lot or of all, and follows the task.
func (s *sorting) order(rng *rand.Rand) {
	kind, lot := oneOf(rng, "park", "park", "back", "drop", "pick"), 0
	o := selection.TaskRequest{VHost: "/", Queue: sortedSource, Destination: sortedKinds[kind], Select: selection.Selection{Headers: map[string]string{"kind": kind}}}
	var meant []*sortedMessage
	s.locked(func() {
		if kind == "drop" || rng.IntN(2) == 0 {
			lot = 1 + rng.IntN(s.lots+1)
			o.Select.Body = fmt.Sprintf("lot %d ", lot)
		}
		s.ordered[fmt.Sprint(kind, lot)] = kind != "pick"
		for _, m := range s.messages {
			if m.confirmed && m.kind == kind && (lot == 0 || m.lot == lot) {
				meant = append(meant, m)
			}
		}
	})
	var t selection.Task
	_ = oneOf(rng, s.c.Nodes...).askWithin(recovery, func(ctx context.Context, n admin.Node) (err error) { // the checks bear any failure
		if kind == "pick" {
			meant = s.pick(ctx, n, &o)
			if len(meant) == 0 || s.pace.rest(ctx, rng) != nil {
				return nil
			}
		}
		for t, err = admin.StartMessageTask.Ask(ctx, n, o); err == nil && t.State == selection.Running; {
			q := admin.TaskQuery{VHost: "/", Queue: sortedSource, ID: t.ID, Wait: time.Second, Local: true}
			t.State = selection.Aborted // unless the node still knows it
			err = admin.MessageTasks.Each(ctx, n, q, func(now selection.Task) error { t = now; return nil })
		}
		return err
	})
	s.locked(func() {
		s.done[kind] += t.Done
		for _, m := range meant {
			m.cleared = m.cleared || t.State == selection.Finished && len(t.Causes) == 0
		}
	})
}

// pick replaces an order's conditions with the id of the first message that meets them.
func (s *sorting) pick(ctx context.Context, n admin.Node, o *selection.TaskRequest) (meant []*sortedMessage) {
	o.Select.Limit = 1
	search := selection.Search{VHost: "/", Queue: sortedSource, Select: o.Select, Detail: selection.Contents, Truncate: 100}
	_ = admin.EachStep(ctx, n, search, func(found *selection.StepResult) error { // a failure picks nothing
		for _, hit := range found.Hits {
			o.Select = selection.Selection{IDs: []selection.ID{found.ID(&hit)}}
			s.locked(func() {
				meant = append(meant, s.messages[string(hit.Content.Body)])
				meant[0].picked = true
			})
		}
		return nil
	})
	return meant
}

// places returns the queues in which each message is.
func (s *sorting) places() (places map[string][]string) {
	s.c.await(mending, "the operator's tasks have ended, and the queues can be listed", func() error {
		places = map[string][]string{}
		return s.c.Nodes[0].Ask(func(ctx context.Context, n admin.Node) error {
			err := admin.CancelMessageTasks.Each(ctx, n, admin.TaskQuery{VHost: "/", Queue: sortedSource}, func(t selection.Task) error {
				return fmt.Errorf("a task was still running: %+v", t)
			})
			for _, name := range []string{sortedSource, sortedParked, sortedHome} {
				err = errors.Join(err, admin.Peek.Each(ctx, n, admin.PeekQuery{VHost: "/", Name: name, Count: 2 * mostSorted, Truncate: 100},
					func(m admin.PeekedMessage) error {
						places[string(m.Body)] = append(places[string(m.Body)], name)
						return nil
					}))
			}
			return err
		})
	})
	return places
}

// judge checks that exactly the selected messages were affected, and deletes the queues.
func (s *sorting) judge() {
	places, left := s.places(), map[string]int{}
	for _, body := range slices.Sorted(maps.Keys(s.messages)) {
		m, in := s.messages[body], places[body]
		selected := m.picked || s.ordered[fmt.Sprint(m.kind, 0)] || s.ordered[fmt.Sprint(m.kind, m.lot)]
		target := map[string]string{"park": sortedParked, "back": sortedHome}[m.kind]
		stayed := len(in) > 0 && in[0] == sortedSource
		if stayed {
			in = in[1:]
		} else {
			left[m.kind]++
		}
		switch {
		case len(in) > 1, len(in) == 1 && (!selected || in[0] != target):
			s.h.complain("%q, %+v, is in %q", body, *m, places[body])
		case stayed && m.cleared && m.confirmed && !m.consumed:
			s.h.complain("%q, %+v, has stayed, although a task has reported otherwise", body, *m)
		case stayed, len(in) == 1, !m.confirmed, m.consumed, selected && target == "":
		default:
			s.h.complain("%q, %+v, is lost", body, *m)
		}
	}
	for _, kind := range slices.Sorted(maps.Keys(s.done)) {
		if s.done[kind] > left[kind] {
			s.h.complain("tasks have counted %d messages of the kind %q, and %d have left", s.done[kind], kind, left[kind])
		}
	}
	s.c.Note(fmt.Sprintf("of %d messages, the operator has moved or deleted %v", len(s.messages), s.done))
	s.eachQueue("deleted", func(ch *rabbit.Channel, name string) error {
		_, err := ch.QueueDelete(name, false, false, false)
		return err
	})
}
