package triage

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"

	"warren/dataplane/broker/declare"
	"warren/dataplane/broker/mastership"
	"warren/dataplane/broker/rights"
	"warren/dataplane/door"
	"warren/dataplane/message"
	"warren/dataplane/message/field"
	"warren/dataplane/queue"
	"warren/dataplane/selection"
	"warren/metadata/state"
)

// trouble is what a task has learnt of a target, so that it does not try a million messages in vain.
type trouble struct {
	silent  bool
	full    bool
	refuses int64 // the smallest body that it has refused
	// The room that it is taken to have left, once that is measured.
	measured bool
	room     *selection.Room
}

func (r *run) troubleOf(target *state.Queue) *trouble {
	if r.troubles[target.ID] == nil {
		r.troubles[target.ID] = &trouble{refuses: math.MaxInt64}
	}
	return r.troubles[target.ID]
}

// full notes that a target has no room, and returns that in words.
func (r *run) full(q *state.Queue) string {
	t := r.troubleOf(q)
	if t.room != nil && t.room.Beyond != "" {
		t.full, r.status.Spared = true, true
		return t.room.Beyond
	}
	if !t.full {
		t.full = true
		r.status.Spared = r.status.Spared || !r.order.AllowOverflow && dropsHead(q)
	}
	return fmt.Sprintf("queue '%s' is full", q.Name)
}

// learn takes a target's refusal or silence, and returns it in words.
func (r *run) learn(c chosen, fate selection.Fate) string {
	switch t := r.troubleOf(c.to); fate {
	case selection.Refused:
		t.refuses = min(t.refuses, c.Size)
		return r.full(c.to)
	case selection.Unanswered:
		t.silent = true
		return fmt.Sprintf("queue '%s' has not confirmed, but may have a copy; another move does not double that", c.to.Name)
	}
	return fmt.Sprintf("queue '%s' does not exist", c.to.Name)
}

// router finds the targets of one batch, by the queues and the rights of its time.
type router struct {
	*run
	principal *rights.Principal
	release5  bool // its feature flag is enabled
	routes    map[selection.Death]route
}

type route struct {
	to       *state.Queue
	obstacle string
}

func (r *run) newRouter(ctx context.Context) (*router, error) {
	p, err := reader(ctx, r.q.Vhost, r.q.Name)
	ro := &router{run: r, principal: p, routes: map[selection.Death]route{}}
	r.s.cfg.View(func(s *state.State) { ro.release5 = s.FeatureEnabled(state.FeatureRelease5) })
	for _, t := range r.troubles {
		t.measured = t.measured && (r.order.DryRun || t.full)
	}
	return ro, err
}

// route returns a message's target, or why it has to stay.
func (r *router) route(ctx context.Context, hit *selection.Hit) (to *state.Queue, obstacle string) {
	cached, known := r.routes[hit.Death]
	if !known {
		cached.to, cached.obstacle = r.find(hit.Death)
		r.routes[hit.Death] = cached
	}
	if cached.obstacle != "" {
		return nil, cached.obstacle
	}
	switch t := r.troubleOf(cached.to); {
	case t.silent:
		return nil, fmt.Sprintf("queue '%s' does not answer", cached.to.Name)
	case hit.Size >= t.refuses, !r.wouldFit(ctx, cached.to, t, hit.Size):
		return nil, r.full(cached.to)
	}
	return cached.to, ""
}

func (r *router) find(d selection.Death) (_ *state.Queue, obstacle string) {
	name := r.order.Destination.Target(d)
	switch name {
	case "":
		return nil, "no dead letter, so there is no queue to go back to"
	case r.q.Name:
		return nil, "died in this same queue"
	}
	if refusal, refused := errors.AsType[*door.Error](r.mayPublish(name, d)); refused {
		return nil, refusal.Text
	}
	to, err := r.s.queue(r.q.Vhost, name)
	switch {
	case err != nil:
		obstacle = "does not exist"
	case takesNoPublish(name), state.IsBuffer(name) && r.principal != nil && !r.asPublish():
		obstacle = "is the broker's own"
	case to.Status == state.QueueDown:
		obstacle = "is down"
	case !mastership.InSync(to):
		obstacle = "has too few synchronised copies"
	case !r.release5 && !r.order.AllowOverflow && dropsHead(to):
		obstacle = "has a length limit, which a move respects once the feature flag " + state.FeatureRelease5 + " is enabled"
	default:
		return to, ""
	}
	return nil, fmt.Sprintf("queue '%s' %s", name, obstacle)
}

func takesNoPublish(queue string) bool {
	return state.IsHoldingQueue(queue) || strings.HasPrefix(queue, state.FanOutPrefix)
}

// mayPublish asks for the right to reach a queue by its name. A message that is sent back also claims an exchange and a
// key, from a header that any publisher can write.
func (r *router) mayPublish(queue string, d selection.Death) error {
	if r.principal == nil {
		return nil
	}
	err := r.up.MayPublish(r.principal, r.q.Vhost, &message.Message{RoutingKey: queue})
	if err == nil && r.order.Destination.To == "" && !r.asPublish() {
		err = r.up.MayPublish(r.principal, r.q.Vhost, &message.Message{Exchange: d.Exchange, RoutingKey: d.RoutingKey})
	}
	return err
}

func settingsOf(q *state.Queue) declare.Settings {
	args, _ := field.DecodeTable(q.Arguments) // arguments that cannot be read have no effect
	return declare.SettingsOf(q, args)
}

func dropsHead(q *state.Queue) bool {
	s := settingsOf(q)
	return (s.MaxLength.Set || s.MaxBytes.Set) && s.Overflow == queue.DropHead
}

// wouldFit takes room for a message. It does not count on consumers.
func (r *router) wouldFit(ctx context.Context, to *state.Queue, t *trouble, size int64) bool {
	if !t.measured {
		var err error
		t.room, err = r.measure(ctx, to)
		t.measured, t.silent = true, err != nil
	}
	return !t.silent && t.room.Take(size)
}

// measure returns the room that the task itself has to respect. In earnest, the target's master sees to its own limits.
func (r *router) measure(ctx context.Context, to *state.Queue) (*selection.Room, error) {
	if !r.order.DryRun && (r.order.AllowOverflow || !expiresSoon(to)) {
		return nil, nil
	}
	room, err := r.s.room(ctx, to, map[uint64]bool{r.q.ID: true})
	if room == nil || r.order.AllowOverflow && !room.Refuses || !r.order.DryRun && room.Beyond == "" {
		return nil, err
	}
	return room, err
}

func (r *router) batch(all []chosen) *selection.Batch {
	b := &selection.Batch{Queue: r.q.ID}
	for _, c := range all {
		b.Epochs, b.Seqs = append(b.Epochs, c.Epoch), append(b.Seqs, c.Seq)
		if c.to != nil {
			b.Targets = append(b.Targets, c.to.ID)
		}
	}
	if r.order.Destination == nil {
		return b
	}
	b.Destination, b.Spare = new(*r.order.Destination), r.release5 && !r.order.AllowOverflow
	b.CutDeaths = (r.asPublish() || !r.release5) && settingsOf(all[0].to).DeadLetter
	if p := r.principal; p != nil && !p.User().MayImpersonate() {
		b.Destination.User = p.User().Name
	}
	return b
}
