package harm

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/declare"
	"warren/dataplane/exchange/loss"
	"warren/dataplane/queue"
	"warren/metadata/state"
)

// This file finds the effects that only a new declaration has.

// compareDeclarations finds the settings that an altered queue loses or gets because other policies apply to its new type, and the
// consequences that an operator may not expect.
func (c *comparison) compareDeclarations(q *queueChange) {
	kind := q.after.Type.PolicyKind()
	if keys := q.lostPolicyKeys(); len(keys) > 0 {
		c.addForQueue(info.Effect{
			Kind: info.EffectCopies, Cause: q.cause, Verb: "take", Lead: strings.Join(keys, ", ") + " from",
			Detail: fmt.Sprintf(", because the policies are different for a %s queue", q.after.Type),
			Remedy: fmt.Sprintf("first set a policy with these keys that applies to %s", kind),
		}, q.after, 0)
	}
	if keys := q.gainedPolicyLimits(); len(keys) > 0 {
		c.addForQueue(info.Effect{
			Kind: info.EffectCopies, Cause: q.cause, Verb: "give", Lead: strings.Join(keys, ", ") + " to",
			Detail: fmt.Sprintf(" from the policy for a %s queue, which can drop messages", q.after.Type),
			Remedy: fmt.Sprintf("first set a policy of a higher priority that applies to %s", kind),
		}, q.after, 0)
	}
	for _, text := range append(c.consequences(q), c.withoutEffect(q)...) {
		c.note(q.after, text)
	}
}

// gainedPolicyLimits lists the stricter limits that a policy gives the queue because of its new type.
func (q *queueChange) gainedPolicyLimits() (keys []string) {
	stricter := StricterLimits(q.before, q.after)
	for _, s := range effectiveSettings(q.after, nil) {
		// A limit comes from the policy if the effective policy has the value that now applies.
		if value, _ := q.after.Effective.Raw(s.name); slices.Contains(stricter, s.name) && value == s.value {
			keys = append(keys, s.name+" "+value)
		}
	}
	return keys
}

// dispensablePolicyKeys protect no message of a running queue, so it is no loss if they go.
var dispensablePolicyKeys = []string{
	"confirm-when", "queue-mode", "queue-version", "queue-master-locator", "queue-leader-locator", "target-group-size",
}

// lostPolicyKeys lists the settings that the queue has from a policy, and would get neither from a policy nor from an argument. Mirroring
// is judged by the number of copies instead.
func (q *queueChange) lostPolicyKeys() (keys []string) {
	args, _ := declare.Arguments(q.after.Arguments) // declare.Alter has encoded them
	for _, entry := range q.before.Effective {
		_, byArgument := args["x-"+entry.Key]
		value, _ := q.after.Effective.Raw(entry.Key)
		if !strings.HasPrefix(entry.Key, "ha-") && !slices.Contains(dispensablePolicyKeys, entry.Key) && !byArgument && value != entry.Value {
			keys = append(keys, entry.Key+" "+entry.Value)
		}
	}
	return keys
}

// hasCopyBefore09 reports whether one of the queue's nodes runs a release before 0.9.
func (c *comparison) hasCopyBefore09(q *state.Queue) bool {
	return slices.ContainsFunc(c.nodes, func(n *state.Node) bool {
		_, member := q.Member(n.Name)
		return member && !slices.Contains(n.Versions.Features, state.FeatureRelease9)
	})
}

// consequences lists the effects of the alteration that an operator may not expect.
func (c *comparison) consequences(q *queueChange) (notes []string) {
	note := func(applies bool, format string, args ...any) {
		if applies {
			notes = append(notes, fmt.Sprintf(format, args...))
		}
	}
	f, was, now := c.figuresOf(q.before), q.before, q.after
	inMemory := f.Messages - min(f.Messages, f.MessagesPersistent)
	if !was.Durable {
		inMemory = f.Messages
	}
	keepsMore := now.Durable && (!was.Durable || (!was.PersistsTransient() && now.PersistsTransient()))
	note(keepsMore && inMemory > 0 && c.hasCopyBefore09(was),
		"nodes before 0.9 do not write the %d messages that it holds in memory to disk, so those would not survive a restart of all its nodes",
		inMemory)
	note(was.PersistsTransient() && !now.PersistsTransient(), "transient messages will no longer be written to disk")
	note(now.CopiesWanted(c.nodes) > was.CopiesWanted(c.nodes) && f.Messages > 0,
		"its new copies are filled in the background; 'rabbitmqctl why' shows when they are complete")
	note(q.had.TTL != q.has.TTL && f.Messages > 0, "the %d messages that it holds keep the time to live that they have", f.Messages)
	note(priorityLevels(was) != priorityLevels(now) && f.MessagesReady > 0,
		"its %d ready messages are put into their new order before the next delivery", f.MessagesReady)
	note(tighter(q.had.DeliveryLimit, q.has.DeliveryLimit) && !q.has.DeadLetter,
		"a message that exceeds the delivery limit is dropped, because the queue has no dead letter exchange")
	note(q.has.Expires.Set || now.AutoDelete, "if the queue is deleted automatically, the next client declares it again in its own way")
	limits := loss.Limits{MaxLength: q.has.MaxLength.OrNil(), MaxBytes: q.has.MaxBytes.OrNil()}
	isFull := limits.Exceeded(loss.Amount{Messages: int64(f.MessagesReady) + 1, Bytes: int64(f.MessageBytesReady)})
	note(q.has.Overflow != queue.DropHead && isFull, "it is full under its new limit, and refuses publishes until it is shorter")
	return notes
}

// withoutEffect describes the arguments and policy keys that the altered queue would ignore.
func (c *comparison) withoutEffect(q *queueChange) (notes []string) {
	args, _ := declare.Arguments(q.after.Arguments) // declare.Alter has encoded them
	for _, n := range append(declare.Ineffective(args), declare.SettingsWithoutEffect(q.after)...) {
		notes = append(notes, fmt.Sprintf("%s has no effect: %s", n.Argument, n.Reason))
	}
	overruled := Overruled(q.after)
	for _, s := range effectiveSettings(q.after, c.nodes) {
		if slices.Contains(overruled, "x-"+s.name) {
			notes = append(notes, fmt.Sprintf("a policy's %s %s wins over the argument x-%[1]s", s.name, s.value))
		}
	}
	return notes
}

// Overruled looks at the settings that a queue has both from an argument and from a policy, with different values. It returns the name of
// the argument or of the policy's key that does not apply, such as "x-max-length" or "max-length".
func Overruled(q *state.Queue) (keys []string) {
	args, _ := declare.Arguments(q.Arguments) // arguments that cannot be read have no effect
	for _, s := range effectiveSettings(q, nil) {
		argument, given := args["x-"+s.name]
		ofPolicy, byPolicy := q.Effective.Raw(s.name)
		if text, isText := q.Effective.String(s.name); isText {
			ofPolicy = cmp.Or(text, `""`)
		}
		switch {
		case !given || !byPolicy || s.value == "":
		case s.value != cmp.Or(fmt.Sprint(argument), `""`):
			keys = append(keys, "x-"+s.name)
		case s.value != ofPolicy:
			keys = append(keys, s.name)
		}
	}
	return keys
}
