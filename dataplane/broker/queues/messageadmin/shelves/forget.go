package shelves

import (
	"cmp"
	"context"
	"slices"
	"time"

	"warren/dataplane/broker/queues/mastership"
	"warren/dataplane/door"
	"warren/dataplane/queue/selection"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/removed"
	"warren/metadata/base/clock"
	"warren/metadata/state"
)

// This file has the two commands that follow an operator's removal: asking what is kept of it, and erasing that.

const (
	// leastErasureTime is how long the metadata keep an order to forget at least. An absent node may have another keeping time.
	leastErasureTime = 24 * time.Hour
	// keptTimeout is how long Kept waits for the nodes, and transitTime how long its request may have travelled.
	keptTimeout = time.Second
	transitTime = 250 * time.Millisecond
)

// Forget has all nodes erase what some queues have removed up to a time. If that is 0, it covers exactly the removals that have ended
// before the call, although their times come from the clocks of the masters. It returns the nodes that have not answered.
func (c *Cluster) Forget(ctx context.Context, scope state.ErasureScope, until clock.Even) (absent []string, _ error) {
	p, of := c.newPanel(nil), queueName{scope.Vhost, scope.Name}
	if q := c.record(scope.Queue); q != nil {
		of.Name = q.Name
	}
	answers, err := askAll[surveyAnswer](ctx, p, callSurvey, surveyRequest{Of: of})
	if err != nil {
		return nil, err
	}
	isKnown := slices.ContainsFunc(answers, func(a answer[surveyAnswer]) bool { return len(a.body.Queues) > 0 })
	if scope.Name != "" && scope.Queue == 0 && !isKnown && len(p.silent) == 0 {
		return nil, door.Errorf(door.NotFound, "no queue '%s' in vhost '%s', and no removed messages of an earlier one", scope.Name,
			scope.Vhost)
	}
	now, behind := latestTime(answers)
	outdated := c.cfg.Clock.Time().Add(-max(c.cfg.KeepingTime, leastErasureTime).Milliseconds())
	if _, err := c.cfg.Propose(ctx, &state.ForgetRemoved{Scope: scope, Until: cmp.Or(until, now), Outdated: outdated}); err != nil {
		return nil, err
	}
	awaitClocks(ctx, behind)
	return p.silent, nil
}

// Orders converts the metadata's orders to forget into those of a shelf, at the time now.
func Orders(erasures []state.Erasure, now clock.Even) (orders []removed.Forget) {
	for _, e := range erasures {
		// A destroyed queue removes nothing any more, so any time will do that is later than its master's clock can have shown.
		until := cmp.Or(e.Until, now.Add(time.Hour.Milliseconds()))
		if e.Scope.Queue != 0 {
			orders = append(orders, removed.Forget{
				Number: e.Number, Queue: removed.Queue{ID: backingqueue.ID(e.Scope.Queue)}, Until: until,
			})
		}
		if e.Scope.Name != "" || e.Scope.IsWholeVhost() {
			orders = append(orders, removed.Forget{
				Number: e.Number, Queue: removed.Queue{VHost: e.Scope.Vhost, Name: e.Scope.Name}, Until: until,
			})
		}
	}
	return orders
}

// keptRequest asks what a node keeps of the messages that a queue has removed for one cause within the last Age.
type keptRequest struct {
	Queue backingqueue.ID    `msgpack:"q"`
	Cause backingqueue.Cause `msgpack:"c"`
	Age   time.Duration      `msgpack:"a"`
}

// keptAnswer has the time of the first such message, or 0. Partly says that the node has given some up, or is about to.
type keptAnswer struct {
	Since  clock.Even `msgpack:"t"`
	Partly bool       `msgpack:"p"`
	// AtMost is an upper bound of their number.
	AtMost int `msgpack:"n"`
}

func (c *Cluster) kept(v *removed.View, r keptRequest) (a keptAnswer, _ error) {
	when := removed.Interval{From: c.cfg.Clock.Time().Add(-(r.Age + transitTime).Milliseconds()), Until: removed.Forever}
	of := removed.Filter{Queue: r.Queue, Causes: backingqueue.CausesOf(r.Cause), When: when}
	first, err := v.List(of, removed.Position{}, 1)
	if len(first) > 0 {
		a.Since, a.Partly = first[0].RemovedAt, c.cfg.IsNearAlarm()
	}
	if q, exists := c.queueByID(r.Queue); exists {
		a.AtMost, _ = v.Estimate(q.Vhost, q.Name, of.Causes, when)
	}
	for _, g := range v.Coverage(r.Queue, of.Causes).Gaps {
		if g.Why == removed.GivenUp && g.When.Overlaps(when) {
			a.Since, a.Partly = cmp.Or(a.Since, max(g.When.From, when.From)), true
		}
	}
	return a, err
}

func (c *Cluster) queueByID(id backingqueue.ID) (q *state.Queue, exists bool) {
	c.cfg.View(func(st *state.State) { q, exists = st.QueueByID(uint64(id)) })
	return q, exists
}

// MissingOf returns the nodes that have yet to return with messages which a purge within the last age has removed, or "".
func (c *Cluster) MissingOf(q *state.Queue, age time.Duration) string {
	if at, holders := awaitedPurge(q); at >= c.cfg.Clock.Time().Add(-(age + transitTime).Milliseconds()) {
		return holders
	}
	return ""
}

// Kept says what the copies of a queue keep of the messages that an operator has removed within the last age. It waits only briefly.
// Without an answer, it assumes that the nodes keep what their settings ask for.
func (c *Cluster) Kept(ctx context.Context, q *state.Queue, cause backingqueue.Cause, age time.Duration) selection.Kept {
	if !c.IsEnabled() || mastership.Keep(q) == backingqueue.KeepNone {
		return selection.Kept{}
	}
	ctx, cancel := context.WithTimeout(ctx, keptTimeout)
	defer cancel()
	p, calendar, began := c.newPanel(nil), c.cfg.Clock.Calendar(), c.cfg.Clock.Time().Add(-(age + transitTime).Milliseconds())
	p.nodes = slices.DeleteFunc(p.nodes, func(node string) bool {
		return !slices.ContainsFunc(q.Members, func(m state.Member) bool { return m.Node == node })
	})
	answers, err := askAll[keptAnswer](ctx, p, callKept, keptRequest{backingqueue.ID(q.ID), cause, age})
	since, hasAll, atMost := removed.Forever, false, 0
	for _, a := range answers {
		if a.body.Since != 0 {
			since, hasAll, atMost = min(since, a.body.Since), hasAll || !a.body.Partly, max(atMost, a.body.AtMost)
		}
	}
	switch {
	case since != removed.Forever:
		return selection.Kept{Since: calendar.Real(since), Partly: !hasAll, AtMost: atMost}
	case err != nil && c.cfg.KeepingTime > 0:
		return selection.Kept{Since: calendar.Real(began)}
	}
	return selection.Kept{}
}
