package messageadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"warren/dataplane/broker/auth/rights"
	"warren/dataplane/broker/declare"
	"warren/dataplane/broker/queues/mastership"
	"warren/dataplane/door"
	"warren/dataplane/message"
	"warren/dataplane/queue"
	"warren/dataplane/queue/selection"
	"warren/metadata/state"
)

// This file chooses the target queue for each message of an operator's move, and checks that the target has room. A stage is the measured
// room of one queue, and its exits are the limits that its messages meet if they expire. A survey holds the stages by queue ID.

// targetTrouble records that a target queue of a move is full or does not answer, so that the task does not try a million messages in vain.
type targetTrouble struct {
	silent          bool
	smallestRefused int64  // the size of the smallest body for which it had no room
	beyond          string // says what limits the room, unless the target is simply full
	roomWaiter      selection.RoomWaiter
}

func (r *run) troubleOf(target *state.Queue) *targetTrouble {
	if r.troubles[target.ID] == nil {
		r.troubles[target.ID] = &targetTrouble{smallestRefused: math.MaxInt64}
	}
	return r.troubles[target.ID]
}

// recordNoRoom records that a target has no room for a body of this size. It also sets the task's OverflowRefused, which tells the operator that
// AllowOverflow would have moved such messages, where that applies.
func (r *run) recordNoRoom(q *state.Queue, size int64, beyond string) {
	t := r.troubleOf(q)
	t.smallestRefused, t.beyond = min(t.smallestRefused, size), beyond
	r.status.OverflowRefused = r.status.OverflowRefused || beyond != "" || !r.order.AllowOverflow && dropsHead(q)
}

// explainFull returns the explanation of why a target has no room.
func (r *run) explainFull(q *state.Queue) string {
	return cmp.Or(r.troubleOf(q).beyond, fmt.Sprintf("queue '%s' is full", q.Name))
}

// recordTargetFailure records a target's refusal or silence, and returns the explanation for the operator.
func (r *run) recordTargetFailure(c chosen, fate selection.Outcome) string {
	switch t := r.troubleOf(c.to); fate {
	case selection.Refused:
		reason := ""
		if st := r.survey[c.to.ID]; st != nil {
			reason = st.own.LimitReason
		}
		r.recordNoRoom(c.to, c.Size, reason)
		return r.explainFull(c.to)
	case selection.Unanswered:
		t.silent = true
		return fmt.Sprintf("queue '%s' has not confirmed, but may have a copy; another move does not double that", c.to.Name)
	}
	return fmt.Sprintf("queue '%s' does not exist", c.to.Name)
}

// router finds the target queues for one batch of a move, using the queues and permissions that are current for that batch.
type router struct {
	*run
	principal *rights.Principal
	routes    map[selection.Death]route
	// pause is set when the batch has to end, because the next message waits for room.
	pause time.Duration
}

// route is the cached result of routing messages with the same origin: the target queue, or the obstacle that keeps them where they are.
type route struct {
	to       *state.Queue
	obstacle string
	// overflows is set if the operator allows the target to drop messages for which it has no room.
	overflows bool
}

// newRouter returns the router for the next batch. It checks the user's permission again and, except in a dry run, measures the room anew.
func (r *run) newRouter(ctx context.Context) (*router, error) {
	p, err := authoriseRead(ctx, r.q.Vhost, r.q.Name)
	ro := &router{run: r, principal: p, routes: map[selection.Death]route{}}
	if r.survey == nil || !r.order.DryRun {
		r.survey = survey{}
		if r.replay == nil {
			r.survey[r.q.ID] = nil // a message that returns to its source has made room there
		}
		// The dead letters of these targets take room that other targets may share, so they are measured at once.
		for _, name := range r.targetsWithExits {
			if to, err := r.s.queue(r.q.Vhost, name); err == nil {
				ro.measure(ctx, to)
			}
		}
	}
	return ro, err
}

// route returns a message's target, or the reason why the message has to stay.
func (r *router) route(ctx context.Context, hit *selection.Hit) (to *state.Queue, obstacle string) {
	cached, known := r.routes[hit.Death]
	if !known {
		cached.to, cached.obstacle = r.resolveTarget(hit.Death)
		cached.overflows = cached.to != nil && r.order.AllowOverflow && declare.SettingsFromRecord(cached.to).Overflow == queue.DropHead
		r.routes[hit.Death] = cached
	}
	if cached.obstacle != "" {
		return nil, cached.obstacle
	}
	t := r.troubleOf(cached.to)
	if hit.Size < t.smallestRefused && !cached.overflows {
		r.takeRoom(ctx, cached.to, hit.Size)
	}
	switch {
	case t.silent:
		return nil, fmt.Sprintf("queue '%s' does not answer", cached.to.Name)
	case hit.Size >= t.smallestRefused:
		return nil, r.explainFull(cached.to)
	}
	return cached.to, ""
}

// resolveTarget returns the target queue for a message whose last dead-lettering was d, or the reason why it cannot be moved there.
func (r *router) resolveTarget(d selection.Death) (_ *state.Queue, obstacle string) {
	name := r.order.Destination.Target(d)
	switch {
	case name == "":
		return nil, "no dead letter, so there is no queue to go back to"
	case name == r.q.Name && r.replay == nil:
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
	default:
		return to, ""
	}
	return nil, fmt.Sprintf("queue '%s' %s", name, obstacle)
}

// takesNoPublish reports whether a queue is one of the broker's own, into which operators may not put messages.
func takesNoPublish(queue string) bool {
	return state.IsHoldingQueue(queue) || strings.HasPrefix(queue, state.FanOutPrefix)
}

// mayPublish checks the permission to publish to a queue by its name. A dead letter that is sent back also needs the permission for its
// original exchange and key, because those come from a header that any publisher can write.
func (r *router) mayPublish(queue string, d selection.Death) error {
	if r.principal == nil {
		return nil
	}
	err := r.up.MayPublish(r.principal, r.q.Vhost, &message.Message{RoutingKey: queue})
	// asPublish means that the messages move as if a client got them and published them to the default exchange.
	if err == nil && r.order.Destination.To == "" && !r.asPublish() {
		err = r.up.MayPublish(r.principal, r.q.Vhost, &message.Message{Exchange: d.Exchange, RoutingKey: d.RoutingKey})
	}
	return err
}

func dropsHead(q *state.Queue) bool {
	s := declare.SettingsFromRecord(q)
	return (s.MaxLength.Set || s.MaxBytes.Set) && s.Overflow == queue.DropHead
}

// takeRoom reserves room for a message at its target. If there is none, it sets r.pause to wait for room, or records that the target is
// full.
func (r *router) takeRoom(ctx context.Context, to *state.Queue, size int64) {
	st := r.measure(ctx, to)
	room := st.room()
	if room == nil {
		return
	}
	if r.order.AllowOverflow {
		room = new(st.own) // only the queue's own limits count, not its exits
	}
	if !r.order.DryRun {
		r.pause = r.troubleOf(to).roomWaiter.Pause(room, size, time.Now())
	}
	switch {
	case r.pause > 0:
	case room.Take(size), r.order.DryRun && room.HasConsumers: // a dry run assumes that consumers make room
		st.takeMessage(size)
	case r.order.DryRun || len(st.exits) > 0 || r.replay != nil:
		r.recordNoRoom(to, size, room.LimitReason)
	default: // let the master decide: it may have this message from an interrupted move
		st.takeMessage(size)
	}
}

// measure returns the room of a target queue, or nil if the target sets no limit or does not answer.
func (r *router) measure(ctx context.Context, to *state.Queue) *stage {
	t := r.troubleOf(to)
	if t.silent {
		return nil
	}
	st, err := r.s.measureStage(ctx, to, r.survey)
	t.silent = err != nil
	if st != nil && len(st.exits) > 0 && !slices.Contains(r.targetsWithExits, to.Name) {
		r.targetsWithExits = append(r.targetsWithExits, to.Name)
	}
	return st
}

// batch builds the request that has the master move or delete the chosen messages.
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
	// NoEviction makes a full target refuse the moved messages instead of dropping its oldest ones.
	b.Destination, b.NoEviction = new(r.destination()), !r.order.AllowOverflow
	b.TrimXDeath = r.asPublish() && declare.SettingsFromRecord(all[0].to).DeadLetter
	return b
}

// destination returns how the messages are rewritten. They keep another user's user_id only if the operator could publish with it.
func (r *router) destination() selection.Destination {
	dest := *r.order.Destination
	if p := r.principal; p != nil && !p.User().MayImpersonate() {
		dest.User = p.User().Name
	}
	return dest
}
