package harm

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/declare"
	"warren/dataplane/broker/queues/contents"
	"warren/dataplane/broker/queues/routing"
	"warren/dataplane/exchange/loss"
	"warren/metadata/state"
)

// The causes of effects that no policy is to blame for.
const (
	causeChange     = "the change"
	causeAlteration = "the alteration"
	causeUndeletion = "the undeletion"
)

// Effects returns the consequences of the change from before to after, the losses first. It reports only what gets worse. after must come
// from [state.Try], so that the two states share their unchanged records. figures returns those of a queue of before, and is called only for
// the queues whose contents matter.
func Effects(before, after *state.State, figures func(*state.Queue) info.Figures) []info.Effect {
	c := newComparison(before, after, figures, &findings{groups: map[groupKey]*group{}})
	for _, d := range c.diff.Queues {
		if q := c.queueChangeOf(d); q != nil {
			c.queues = append(c.queues, q)
		}
	}
	for _, q := range c.queues {
		c.compareRetention(q)
		c.compareExpiry(q)
		if q.tombstone != nil {
			c.compareDeliveryLimit(q)
			continue
		}
		c.compareCopies(q)
		c.compareDeadLetters(q)
		c.compareGroups(q)
		if q.cause == causeAlteration {
			c.compareDeclarations(q)
		}
	}
	c.predictOverflow()
	c.findEndedRoutes()
	c.findRoutesToExpiringQueues()
	c.findEndedLinks()
	c.findAbandonedBuffers()
	c.findDeletions()
	c.compareRights()
	c.examinePolicies()
	return c.effects()
}

// comparison is the state of one call of Effects.
type comparison struct {
	before, after           *state.State
	diff                    state.Differences
	nodes                   []*state.Node
	figures                 func(*state.Queue) info.Figures
	reachBefore, reachAfter func(loss.Address) map[string]bool
	// queues are those whose settings may differ, and those that are undeleted.
	queues []*queueChange
	// expiring are the queues without consumers that get a shorter expiry.
	expiring []*state.Queue
	// deletedBuffers has the IDs of the buffers whose deletion has been found.
	deletedBuffers map[uint64]bool
	// removalCause is the cause of the routes that end because queues, exchanges or bindings go.
	removalCause string
	*findings
}

// findings are the effects that have been found, in the order in which they first occurred.
type findings struct {
	groups map[groupKey]*group
	order  []*group
}

func newComparison(before, after *state.State, figures func(*state.Queue) info.Figures, found *findings) *comparison {
	return &comparison{
		before: before, after: after, diff: state.Compare(before, after), nodes: after.Nodes(), figures: figures,
		reachBefore: routing.ReachIn(before), reachAfter: routing.ReachIn(after), removalCause: causeChange, findings: found,
		deletedBuffers: map[uint64]bool{},
	}
}

// queueChange holds the records and the settings of a queue before and after the change.
type queueChange struct {
	before, after *state.Queue
	had, has      declare.Settings
	cause         string
	// displaced names the policy that the queue loses because another one takes precedence. It is empty if there is none.
	displaced string
	// tombstone is set if the queue is undeleted. before is then the record in the tombstone.
	tombstone *state.Tombstone
}

// queueChangeOf returns nil for a queue that is new or deleted, or whose settings cannot differ.
func (c *comparison) queueChangeOf(d state.Difference[state.Queue]) *queueChange {
	q := &queueChange{before: d.Before, after: d.After}
	switch {
	case d.After == nil:
		return nil
	case d.Before == nil:
		t, undeleted := c.before.TombstoneOf(d.After.ID)
		if !undeleted {
			return nil
		}
		q.before, q.tombstone, q.cause = t.Queue(d.After.ID).Queue, t, causeUndeletion
	case !d.Before.Declaration().Equal(d.After.Declaration()):
		q.cause = causeAlteration
	case slices.Equal(d.Before.Effective, d.After.Effective):
		return nil
	default:
		q.cause, q.displaced = c.blamePolicies(d.After.Vhost, policiesOfQueue(d.Before), policiesOfQueue(d.After))
	}
	q.had, q.has = declare.SettingsFromRecord(q.before), declare.SettingsFromRecord(q.after)
	return q
}

// policyNames are the policy and the operator policy of a queue or an exchange. A name is empty if there is none.
type policyNames struct{ policy, operator string }

func policiesOfQueue(q *state.Queue) policyNames { return policyNames{q.Policy, q.OperatorPolicy} }

func policiesOfExchange(x *state.Exchange) policyNames {
	return policyNames{x.Policy, x.OperatorPolicy}
}

// blamePolicies words the cause of an object's new policies. displaced is the object's former policy, if that has not changed itself.
func (c *comparison) blamePolicies(vhost string, had, has policyNames) (cause, displaced string) {
	cause = blamePolicy(c.diff.Policies, false, vhost, had.policy, has.policy)
	if had.policy != has.policy && findPolicy(c.diff.Policies, vhost, had.policy) == nil {
		displaced = had.policy
	}
	byOperator := blamePolicy(c.diff.OperatorPolicies, true, vhost, had.operator, has.operator)
	if cause != "" && byOperator != "" {
		return cause + " with " + byOperator, displaced
	}
	return cmp.Or(cause, byOperator, causeChange), displaced
}

// blamePolicy names the changed policy that an object gets or loses, or returns the empty string if neither of the two has changed.
func blamePolicy(changed []state.Difference[state.Policy], operator bool, vhost, had, has string) string {
	switch former := findPolicy(changed, vhost, had); {
	case findPolicy(changed, vhost, has) != nil:
		return policyCause(has, operator)
	case former == nil:
		return ""
	case former.After == nil:
		return "the removal of " + policyCause(had, operator)
	}
	return "the change of " + policyCause(had, operator)
}

func findPolicy(changed []state.Difference[state.Policy], vhost, name string) *state.Difference[state.Policy] {
	i, found := slices.BinarySearchFunc(changed, name, func(d state.Difference[state.Policy], name string) int {
		p := cmp.Or(d.After, d.Before)
		return cmp.Or(strings.Compare(p.Vhost, vhost), strings.Compare(p.Name, name))
	})
	if !found {
		return nil
	}
	return &changed[i]
}

func policyCause(name string, operator bool) string {
	if operator {
		return "operator policy '" + name + "'"
	}
	return "policy '" + name + "'"
}

// IsCausedBy reports whether setting the named policy or operator policy causes an effect.
func IsCausedBy(e info.Effect, vhost, name string, operator bool) bool {
	own := policyCause(name, operator)
	isPart := strings.HasPrefix(e.Cause, own+" with operator policy '") || (operator && strings.HasSuffix(e.Cause, "' with "+own))
	return e.VHost == vhost && (e.Cause == own || isPart)
}

// repeatKeys is the remedy for the loss of a displaced policy. It is empty if no policy is displaced.
func repeatKeys(objectType, displaced string) string {
	if displaced == "" {
		return ""
	}
	return fmt.Sprintf("only one policy applies to each %s, so repeat the keys of policy '%s'", objectType, displaced)
}

// figuresOf returns the figures of a queue of either state. A new queue is empty, and an undeleted one has the most that its tombstone may hold.
func (c *comparison) figuresOf(q *state.Queue) info.Figures {
	if was, existed := c.before.QueueByID(q.ID); existed {
		return c.figures(was)
	}
	t, undeleted := c.before.TombstoneOf(q.ID)
	if !undeleted || (t.Deletion.Counted && t.Deletion.Messages == 0) {
		return info.Figures{Known: true}
	}
	n := t.Deletion.Messages // a virtual host's queues were counted only together, and the sizes of messages not at all
	return info.Figures{
		Known: t.Deletion.Counted, Messages: n, MessagesReady: n, MessagesPersistent: n, MessageBytes: loss.Unbounded, MessageBytesReady: loss.Unbounded,
	}
}

// messagesIn returns the most messages that a queue may have, including the waiting dead letters and the messages that may still return.
func messagesIn(q *state.Queue, nodes []*state.Node, f info.Figures) int64 {
	c := contents.OfQueue(q, nodes, f)
	if !f.Known || c.Unknown {
		return info.UnknownMessages
	}
	if !declare.SettingsFromRecord(q).KeepLetters { // only at-least-once dead letters count among the messages
		c.Present += f.MessagesDLX
	}
	return int64(c.Present + c.Returning())
}

// MayHoldMessages reports whether a queue has messages, may get some back, or could not be asked.
func MayHoldMessages(q *state.Queue, f info.Figures) bool { return messagesIn(q, nil, f) != 0 }

// explainCount completes an effect whose count of messages is not simply the length of the queue.
func (c *comparison) explainCount(e info.Effect, q *state.Queue, f info.Figures) info.Effect {
	switch held := contents.OfQueue(q, c.nodes, f); {
	case !f.Known:
		e.Detail += " (the messages could not be counted)"
	case held.MayGrow():
		e.Detail += fmt.Sprintf(" (it has %d now, and %s)", f.Messages, held.DescribeReturning())
		e.Remedy = strings.TrimSuffix(held.Remedy()+", or "+e.Remedy, ", or ")
	}
	return e
}

// groupKey is what the effects on several objects must have in common to share a sentence.
type groupKey struct {
	kind                                                 info.EffectKind
	undo                                                 info.Undo
	vhost, objectType, cause, verb, lead, detail, remedy string
}

// group is an effect with the number of messages for each of its objects.
type group struct {
	effect   info.Effect
	messages map[string]int64
}

// add records an effect, which has no Objects yet, for one object. The messages of repeated calls add up.
func (c *comparison) add(e info.Effect, name string, messages int64) {
	key := groupKey{e.Kind, e.Undo, e.VHost, e.ObjectType, e.Cause, e.Verb, e.Lead, e.Detail, e.Remedy}
	g := c.groups[key]
	if g == nil {
		g = &group{e, map[string]int64{}}
		c.groups[key], c.order = g, append(c.order, g)
	}
	if messages == info.UnknownMessages {
		messages = loss.Unbounded
	}
	g.messages[name] = min(g.messages[name]+messages, loss.Unbounded)
}

// addForQueue is add for a queue or a stream.
func (c *comparison) addForQueue(e info.Effect, q *state.Queue, messages int64) {
	e.VHost, e.ObjectType = q.Vhost, "queue"
	if q.Type == state.Stream {
		e.ObjectType = "stream"
	}
	c.add(e, q.Name, messages)
}

// note records a consequence for a queue that loses nothing.
func (c *comparison) note(q *state.Queue, text string) {
	c.addForQueue(info.Effect{Kind: info.EffectNote, Detail: text}, q, 0)
}

// effects returns the recorded effects in the order of info.LossKinds, and then the others.
func (c *comparison) effects() (all []info.Effect) {
	for _, g := range c.order {
		e := g.effect
		for name, messages := range g.messages {
			if messages >= loss.Unbounded/2 { // also what is left of an unknown number after a limit has taken its share
				messages = info.UnknownMessages
			}
			e.Objects = append(e.Objects, info.AffectedObject{Name: name, Messages: messages})
		}
		slices.SortFunc(e.Objects, func(a, b info.AffectedObject) int {
			return cmp.Or(cmp.Compare(b.Messages, a.Messages), strings.Compare(a.Name, b.Name))
		})
		all = append(all, e)
	}
	kinds := info.LossKinds()
	rank := func(e info.Effect) uint { return uint(slices.Index(kinds, e.Kind)) } // -1 becomes the highest rank
	slices.SortStableFunc(all, func(a, b info.Effect) int { return cmp.Compare(rank(a), rank(b)) })
	return all
}
