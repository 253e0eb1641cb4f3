package harm

import (
	"fmt"
	"slices"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/declare"
	"warren/dataplane/broker/queues/contents"
	"warren/dataplane/broker/queues/deadletter"
	"warren/dataplane/exchange/loss"
	"warren/dataplane/queue"
	"warren/metadata/policy"
	"warren/metadata/state"
)

// This file finds the messages that stricter limits remove: a length limit, a stream's retention, and a queue's expiry.

// avoidOverflow is the remedy for the messages that a new length limit pushes out.
const avoidOverflow = "let the consumers work the backlog off, choose a higher limit, or use the overflow reject-publish"

var unboundedAmount = loss.Amount{Messages: loss.Unbounded, Bytes: loss.Unbounded}

// tighter reports whether the limit now is new, or lower than was.
func tighter(was, now queue.Limit) bool { return now.Set && (!was.Set || now.Value < was.Value) }

// StricterLimits returns the policy keys of the limits that are stricter in the record now than in the record was, whatever the queue
// holds. "overflow" means that the queue begins to drop messages at a length limit at which it refused publishes.
func StricterLimits(was, now *state.Queue) (keys []string) {
	had, has := declare.SettingsFromRecord(was), declare.SettingsFromRecord(now)
	for _, l := range []struct {
		key      string
		stricter bool
	}{
		{"max-length", tighter(had.MaxLength, has.MaxLength)},
		{"max-length-bytes", tighter(had.MaxBytes, has.MaxBytes) || tighter(had.Retention.MaxBytes, has.Retention.MaxBytes)},
		{"overflow", beginsToDrop(had, has)},
		{"delivery-limit", tighter(had.DeliveryLimit, has.DeliveryLimit)},
		{"message-ttl", tighter(had.TTL, has.TTL)},
		{"max-age", tighter(had.Retention.MaxAge, has.Retention.MaxAge)},
		{"expires", tighter(had.Expires, has.Expires)},
	} {
		if l.stricter {
			keys = append(keys, l.key)
		}
	}
	return keys
}

func dropsAtLimit(s declare.Settings) bool {
	return s.Overflow == queue.DropHead && (s.MaxLength.Set || s.MaxBytes.Set)
}

func beginsToDrop(had, has declare.Settings) bool {
	return had.Overflow != queue.DropHead && dropsAtLimit(has)
}

// compareRetention finds the messages that a stream's shorter retention drops.
func (c *comparison) compareRetention(q *queueChange) {
	had, has := q.had.Retention, q.has.Retention
	byAge, bySize := tighter(had.MaxAge, has.MaxAge), tighter(had.MaxBytes, has.MaxBytes)
	if !byAge && !bySize {
		return
	}
	f := c.figuresOf(q.before)
	e := info.Effect{Kind: info.EffectDrops, Cause: q.cause, Verb: "drop", Lead: "of", Remedy: "choose a longer retention"}
	switch messages := messagesIn(q.before, c.nodes, f); {
	case messages == 0:
	case bySize && (!f.Known || f.MessageBytes+queue.RetainedOverhead*f.Messages > uint64(has.MaxBytes.Value)):
		e.Detail = " because of max-length-bytes"
		c.addForQueue(c.explainCount(e, q.before, f), q.after, messages)
	case byAge:
		e.Detail = " because of max-age"
		c.addForQueue(c.explainCount(e, q.before, f), q.after, messages)
	}
}

// compareExpiry finds a queue with messages that will expire because no consumer uses it.
func (c *comparison) compareExpiry(q *queueChange) {
	if !tighter(q.had.Expires, q.has.Expires) {
		return
	}
	f := c.figuresOf(q.before)
	if f.Consumers > 0 {
		return
	}
	c.expiring = append(c.expiring, q.after)
	if messages := messagesIn(q.before, c.nodes, f); messages != 0 {
		c.addForQueue(c.explainCount(info.Effect{
			Kind: info.EffectDeletes, Cause: q.cause, Verb: "delete", Lead: "together with", Undo: undoOfDeletion(q.after, f),
			Detail: fmt.Sprintf(", unless a consumer comes within %d ms", q.has.Expires.Value), Remedy: "start a consumer first",
		}, q.before, f), q.after, messages)
	}
}

// predictOverflow follows the messages beyond the new length limits, and the due messages of undeleted queues, through the dead letter
// queues. The backlog of a queue with a new limit is taken to arrive in that queue while it is empty.
func (c *comparison) predictOverflow() {
	var arrivals []loss.Arrival
	changed, refilled := map[loss.Name]*queueChange{}, map[uint64]bool{}
	for _, q := range c.queues {
		name := loss.Name{VHost: q.after.Vhost, Name: q.after.Name}
		changed[name] = q
		limits := loss.Limits{MaxLength: q.has.MaxLength.OrNil(), MaxBytes: q.has.MaxBytes.OrNil()}
		if amount := c.backlogAtNewLimit(q); limits.Exceeded(amount) {
			arrivals, refilled[q.after.ID] = append(arrivals, loss.Arrival{Queue: name, Amount: amount}), true
		}
		if amount := c.dueAtUndeletion(q); amount.Messages > 0 {
			arrivals = append(arrivals, loss.Arrival{Queue: name, Amount: amount, DeadLettered: true})
		}
	}
	// The due messages of an undeleted queue have usually been rejected once, and so may go round a loop of retries.
	undeletes := slices.ContainsFunc(arrivals, func(a loss.Arrival) bool { return a.DeadLettered })
	described := map[uint64]*loss.Queue{}
	topology := topologyOf(c.after, c.reachAfter, func(q *state.Queue) *loss.Queue {
		if described[q.ID] == nil {
			described[q.ID] = c.describeTarget(q, changed[loss.Name{VHost: q.Vhost, Name: q.Name}], refilled[q.ID])
			described[q.ID].Expires = !undeletes && !refilled[q.ID] && c.passesOnByExpiry(q)
		}
		return described[q.ID]
	})
	for _, l := range topology.Predict(arrivals...).Losses { // all together, since the queues may share a dead letter queue
		c.addOverflowLoss(changed[l.Origin], l)
	}
	for _, a := range arrivals {
		for _, v := range topology.Predict(a).Inflows {
			if q := changed[a.Queue]; v.From == a.Queue && !a.DeadLettered {
				c.addForQueue(info.Effect{
					Kind: info.EffectDeadLetters, Cause: q.cause, Verb: "dead-letter", Lead: "of",
					Detail: fmt.Sprintf(" to queue '%s' because of %s", v.Queue.Name, lengthLimitOf(q.has)),
				}, q.after, v.Messages)
			}
		}
	}
}

// backlogAtNewLimit returns the messages that a queue's length limit meets, if the limit becomes stricter or the excess gets another fate.
// That includes the messages that consumers may give back, and those that may return to their old positions. Messages from quarantine do
// not count, because they wait for room.
func (c *comparison) backlogAtNewLimit(q *queueChange) loss.Amount {
	stricter := tighter(q.had.MaxLength, q.has.MaxLength) || tighter(q.had.MaxBytes, q.has.MaxBytes)
	changesExcess := stricter || beginsToDrop(q.had, q.has) || ChangesDeadLetters(q.had.DeadLetters, q.has.DeadLetters)
	if !dropsAtLimit(q.has) || !changesExcess {
		return loss.Amount{}
	}
	f, sources := c.figuresOf(q.before), contents.SourcesOf(q.before, nil)
	backlog := loss.Amount{Messages: int64(f.Messages), Bytes: int64(f.MessageBytes)}
	switch held := contents.Of(contents.Sources{Holders: sources.Holders, Unsearched: sources.Unsearched}, contents.AccountOf(f)); {
	case !f.Known || held.Unknown:
		return unboundedAmount
	case held.MayGrow(): // the queue does not know the sizes of missing messages
		return backlog.Plus(loss.Amount{Messages: int64(held.Missing), Bytes: loss.Unbounded})
	}
	return backlog
}

// describeTarget describes a queue that the prediction reaches. change is nil if its settings stay. With refilled, its backlog is an arrival.
func (c *comparison) describeTarget(q *state.Queue, change *queueChange, refilled bool) *loss.Queue {
	facts := deadletter.DescribeQueue(q.Vhost, declare.SettingsFromRecord(q))
	// Queues are altered one after the other, so the dead letters of the others may arrive before this queue's limits are raised.
	if change != nil && change.cause == causeAlteration && len(c.queues) > 1 {
		facts.MaxLength = lowerLimit(change.had.MaxLength.OrNil(), facts.MaxLength)
		facts.MaxBytes = lowerLimit(change.had.MaxBytes.OrNil(), facts.MaxBytes)
	}
	if refilled || facts.Limits == (loss.Limits{}) {
		return facts
	}
	f := c.figuresOf(q)
	facts.Current = loss.Amount{Messages: int64(f.MessagesReady + f.MessagesDelayed), Bytes: int64(f.MessageBytesReady)}
	switch {
	case !f.Known:
		facts.Current = unboundedAmount
	case change != nil && change.tombstone != nil: // the count is that of the whole virtual host, and the due messages stand for all of it
		facts.Current = loss.Amount{}
	}
	return facts
}

// passesOnByExpiry reports whether the messages that arrive in a queue expire and are dead-lettered again, as in a queue for retries.
func (c *comparison) passesOnByExpiry(q *state.Queue) bool {
	settings := declare.SettingsFromRecord(q)
	return settings.TTL.Set && settings.DeadLetters.On && c.figuresOf(q).Consumers == 0
}

// lowerLimit returns the lower of two limits, where nil is no limit.
func lowerLimit(a, b *int64) *int64 {
	if a == nil || (b != nil && *b < *a) {
		return b
	}
	return a
}

// addOverflowLoss records messages that are lost because of the change of the queue origin, in that queue or in one of its dead letter queues.
func (c *comparison) addOverflowLoss(origin *queueChange, l loss.Loss) {
	at, _ := c.after.Queue(l.Queue.VHost, l.Queue.Name)
	e := info.Effect{Kind: info.EffectDrops, Cause: origin.cause, Verb: "drop", Lead: "of", Undo: undoOfDrop(at, info.UndoReplay)}
	switch {
	case l.ByRouting: // nearly every dead letter exchange has a route for some keys only
		e.Kind, e.Verb, e.Undo, e.Detail = info.EffectDeadLetters, "dead-letter", "", ", and those whose routing key has no route are dropped"
	case l.Cause == loss.Expired && at != origin.after:
		e.Undo, e.Detail = "", ", because they arrive as dead letters, expire, and then have no route except back to a queue that they have left"
		e.Remedy = avoidOverflow
	case l.Cause == loss.Expired:
		e.Detail, e.Remedy = c.explainDueLoss(origin)
		e.Undo = undoOfDrop(at, info.UndoReplayExpired)
	case l.Cause == loss.Refused:
		e.Undo, e.Detail = "", fmt.Sprintf(", which are dead letters that the full queue '%s' refuses", at.Name)
		e.Remedy, at = fmt.Sprintf("make room in queue '%s' first", at.Name), origin.after
	case at != origin.after:
		e.Detail, e.Remedy = ", because arriving dead letters exceed the length limit", "make room there first, or raise that limit"
	default:
		f := c.figuresOf(at)
		e.Detail = " because of " + lengthLimitOf(origin.has)
		if f.MessagesUnacknowledged > 0 {
			e.Detail += ", if consumers give back the messages that they hold"
		}
		e.Remedy = avoidOverflow
		if origin.tombstone != nil {
			e.Remedy = "set a policy of a higher priority without that limit for this name first"
		}
		e = c.explainCount(e, origin.before, f)
	}
	c.addForQueue(e, at, l.Messages)
}

// lengthLimitOf names the keys of a queue's length limit.
func lengthLimitOf(s declare.Settings) string {
	switch {
	case !s.MaxBytes.Set:
		return "max-length"
	case !s.MaxLength.Set:
		return "max-length-bytes"
	}
	return "max-length and max-length-bytes"
}

// undoOfDrop returns replay if the queue keeps the messages that it drops.
func undoOfDrop(q *state.Queue, replay info.Undo) info.Undo {
	if q.KeepsRemoved() == policy.KeepNone {
		return ""
	}
	return replay
}

// topologyOf returns the topology of a state for package loss.
func topologyOf(s *state.State, reach func(loss.Address) map[string]bool, describe func(*state.Queue) *loss.Queue) loss.Topology {
	t := deadletter.TopologyOf(func(look func(*state.State)) { look(s) }, describe)
	t.Reach = reach
	return t
}
