package harm

import (
	"fmt"
	"slices"
	"strings"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/declare"
	"warren/dataplane/broker/queues/contents"
	"warren/dataplane/exchange/loss"
	"warren/dataplane/queue"
	"warren/metadata/state"
)

// Alteration has the facts about a change of one queue's declaration.
type Alteration struct {
	Before, After *state.Queue
	Nodes         []*state.Node
	// Figures are those of the queue's master, and must be known.
	Figures info.Figures
	// Overflow predicts what becomes of the Backlog under the new length limits.
	Overflow loss.Outcome
	// RoutedBefore and RoutedAfter say whether the queue's dead letters reach another queue.
	RoutedBefore, RoutedAfter bool
	// Force and AllowOverflow are the operator's consent to the risks whose refusals name those options.
	Force, AllowOverflow bool
}

// Evaluate returns the reasons to refuse the alteration, each with its remedy, and the consequences that the operator should know.
// A risk to which the operator has consented is a warning.
func (a Alteration) Evaluate() (refusals, warnings []string) {
	weigh := func(risks []risk, consent bool, option string) {
		for _, r := range risks {
			if consent {
				warnings = append(warnings, r.what)
			} else {
				refusals = append(refusals, fmt.Sprintf("%s; %s, or add %s", r.what, r.remedy, option))
			}
		}
	}
	if declare.SingleActive(a.After) && a.Figures.ExclusiveConsumerTag != "" {
		refusals = append(refusals, "it has an exclusive consumer, which a queue with a single active consumer forbids; stop that consumer first")
	}
	weigh(a.losses(), a.AllowOverflow, "--allow-overflow")
	weigh(a.weakenings(), a.Force, "--force")
	return refusals, append(warnings, a.consequences()...)
}

// risk is a harm that the operator can avoid by the remedy.
type risk struct{ what, remedy string }

// Backlog returns the messages that the new length limits would meet. If the limits or the fate of the excess change, that includes the
// messages that consumers hold, which come back when the consumers are restarted with the new declaration. It then also includes
// the missing messages that may still return.
func (a Alteration) Backlog() loss.Amount {
	f := a.Figures
	if a.changesExcess() {
		return loss.Amount{Messages: int64(f.Messages), Bytes: int64(f.MessageBytes)}.Plus(returningToHead(a.Before, f))
	}
	return loss.Amount{Messages: int64(f.MessagesReady + f.MessagesDelayed), Bytes: int64(f.MessageBytesReady)}
}

// changesExcess reports whether the length limits become stricter, or the messages beyond them get another fate.
func (a Alteration) changesExcess() bool {
	before, after := declare.SettingsFromRecord(a.Before), declare.SettingsFromRecord(a.After)
	stricter := tighter(before.MaxLength, after.MaxLength) || tighter(before.MaxBytes, after.MaxBytes)
	return stricter || before.Overflow != after.Overflow || changesDeadLetters(before.DeadLetters, after.DeadLetters)
}

// backlogReturns reports whether the Backlog includes messages that may still return.
func (a Alteration) backlogReturns() bool {
	return a.changesExcess() && returningToHead(a.Before, a.Figures).Messages > 0
}

func (a Alteration) contents() contents.Contents {
	return contents.OfQueue(a.Before, a.Nodes, a.Figures)
}

// withReturning adds the messages that may still return, if there are any, to a risk for the queue's present messages.
func (a Alteration) withReturning(r risk) risk {
	if c := a.contents(); c.MayGrow() {
		return risk{r.what + ", and " + c.DescribeReturning(), c.Remedy() + ", " + r.remedy}
	}
	return r
}

// upTo words a predicted number of messages.
func upTo(messages int64) string {
	if messages >= loss.Unbounded/2 { // what is left of an unknown number after a limit has taken its share
		return "an unknown number of"
	}
	return fmt.Sprint("up to ", messages)
}

// losses lists the messages that the new limits would drop.
func (a Alteration) losses() (risks []risk) {
	if a.After.Type == state.Stream {
		if rule := DroppingSetting(a.Before, a.After, a.Figures); rule != "" {
			risks = append(risks, risk{rule, "choose a longer retention"})
		}
		return risks
	}
	for _, l := range a.Overflow.Risks() {
		what := fmt.Sprintf("its length limit would drop up to %d of its %d messages", l.Messages, a.Backlog().Messages)
		what += ifGivenBack(int64(a.Figures.MessagesUnacknowledged))
		if a.backlogReturns() {
			what = fmt.Sprintf("its length limit would drop %s messages", upTo(l.Messages))
		}
		if l.Queue.Name != a.After.Name {
			what = fmt.Sprintf("%s messages beyond its length limit would be lost as dead letters at queue '%s'", upTo(l.Messages), l.Queue.Name)
		}
		r := risk{what, "let the consumers work the backlog off, choose a higher limit, use x-overflow=reject-publish"}
		if a.backlogReturns() {
			r.what += fmt.Sprintf(": it has %d now", a.Figures.Messages)
			r = a.withReturning(r)
		}
		risks = append(risks, r)
	}
	return risks
}

// weakenings lists the protections that the queue would lose.
func (a Alteration) weakenings() (risks []risk) {
	before, after := declare.SettingsFromRecord(a.Before), declare.SettingsFromRecord(a.After)
	if had, gets := a.Before.CopiesWanted(a.Nodes), a.After.CopiesWanted(a.Nodes); gets < had {
		risks = append(risks, risk{
			fmt.Sprintf("its copies would go from %d to %d", had, gets),
			fmt.Sprintf("set a policy with ha-mode for it first, add --set %s=%d", state.ArgCopies, had),
		})
	}
	if keys := a.lostPolicyKeys(); len(keys) > 0 {
		risks = append(risks, risk{
			fmt.Sprintf("it would lose %s, because its policies are different for a %s queue", strings.Join(keys, ", "), a.After.Type),
			fmt.Sprintf("set a policy with these keys and --apply-to %s first", a.After.Type.PolicyKind()),
		})
	}
	if keys := a.gainedPolicyLimits(); len(keys) > 0 {
		risks = append(risks, risk{
			fmt.Sprintf("as a %s queue, it would get %s from a policy, which can drop messages", a.After.Type, strings.Join(keys, ", ")),
			fmt.Sprintf("set a policy of a higher priority with --apply-to %s first", a.After.Type.PolicyKind()),
		})
	}
	risks = append(risks, a.deadLetterRisks(before, after)...)
	if tighter(before.Expires, after.Expires) && a.Figures.Consumers == 0 && !holdsNothing(a.Before, a.Figures) {
		risks = append(risks, a.withReturning(risk{
			fmt.Sprintf("it has no consumer, so it would expire with its %d messages after %d ms", a.Figures.Messages, after.Expires.Value),
			"start a consumer first",
		}))
	}
	return risks
}

// deadLetterRisks lists how the queue's dead letters would lose the route that they have.
func (a Alteration) deadLetterRisks(before, after declare.Settings) []risk {
	losesRoute := a.RoutedBefore && !a.RoutedAfter
	switch f := a.Figures; {
	case f.MessagesDLX > 0 && (losesRoute || (before.KeepLetters && changesDeadLetters(before.DeadLetters, after.DeadLetters))):
		what := fmt.Sprintf("%d dead letters that wait for their target would lose their route or their guarantee", f.MessagesDLX)
		return []risk{{what, "let their target take them first"}}
	case losesRoute && after.DeadLetters.On:
		what := fmt.Sprintf("its dead letters would be dropped, because exchange '%s' has no route for some or all of them", after.DeadLetters.Exchange)
		return []risk{{what, "declare and bind their target first"}}
	case losesRoute && (f.Messages > 0 || a.contents().MayGrow()): // any message may have a time to live of its own
		what := fmt.Sprintf("those of its %d messages that expire or are rejected would be dropped instead of dead-lettered", f.Messages)
		return []risk{a.withReturning(risk{what, "keep the dead letter exchange until these messages have left"})}
	}
	return nil
}

// gainedPolicyLimits lists the stricter limits that a policy gives the queue because of its new type.
func (a Alteration) gainedPolicyLimits() (keys []string) {
	before, after := declare.SettingsFromRecord(a.Before), declare.SettingsFromRecord(a.After)
	for _, l := range []struct {
		key      string
		was, now queue.Limit
	}{
		{"message-ttl", before.TTL, after.TTL}, {"expires", before.Expires, after.Expires}, {"max-length", before.MaxLength, after.MaxLength},
		{"max-length-bytes", before.MaxBytes, after.MaxBytes}, {"delivery-limit", before.DeliveryLimit, after.DeliveryLimit},
	} {
		// A limit comes from the policy if the effective policy has the value that now applies.
		if value, _ := a.After.Effective.Raw(l.key); tighter(l.was, l.now) && value == limit(l.now) {
			keys = append(keys, l.key+" "+value)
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
func (a Alteration) lostPolicyKeys() (keys []string) {
	args, _ := declare.Arguments(a.After.Arguments) // declare.Alter has encoded them
	for _, entry := range a.Before.Effective {
		_, byArgument := args["x-"+entry.Key]
		value, _ := a.After.Effective.Raw(entry.Key)
		if !strings.HasPrefix(entry.Key, "ha-") && !slices.Contains(dispensablePolicyKeys, entry.Key) && !byArgument && value != entry.Value {
			keys = append(keys, entry.Key+" "+entry.Value)
		}
	}
	return keys
}

// hasCopyBefore09 reports whether one of the queue's nodes runs a release before 0.9.
func (a Alteration) hasCopyBefore09() bool {
	return slices.ContainsFunc(a.Nodes, func(n *state.Node) bool {
		_, member := a.Before.Member(n.Name)
		return member && !slices.Contains(n.Versions.Features, state.FeatureRelease9)
	})
}

// consequences lists the effects of the alteration that an operator may not expect.
func (a Alteration) consequences() (notes []string) {
	note := func(applies bool, format string, args ...any) {
		if applies {
			notes = append(notes, fmt.Sprintf(format, args...))
		}
	}
	f, before, after := a.Figures, declare.SettingsFromRecord(a.Before), declare.SettingsFromRecord(a.After)
	inMemory := f.Messages - min(f.Messages, f.MessagesPersistent)
	if !a.Before.Durable {
		inMemory = f.Messages
	}
	keepsMore := a.After.Durable && (!a.Before.Durable || !a.Before.PersistsTransient() && a.After.PersistsTransient())
	note(keepsMore && inMemory > 0 && a.hasCopyBefore09(),
		"nodes before 0.9 do not write the %d messages that it holds in memory to disk, so those would not survive a restart of all its nodes",
		inMemory)
	note(a.Before.PersistsTransient() && !a.After.PersistsTransient(), "transient messages will no longer be written to disk")
	note(a.Before.Type != a.After.Type && !keepsRules(a.Before.Effective.HA(), a.After.Effective.HA()),
		"its rules for synchronisation and promotion become those of a %s queue with its policy, which are less strict", a.After.Type)
	note(a.After.CopiesWanted(a.Nodes) > a.Before.CopiesWanted(a.Nodes) && f.Messages > 0,
		"its new copies are filled in the background; 'rabbitmqctl why' shows when they are complete")
	note(!a.RoutedBefore && !a.RoutedAfter && after.DeadLetters.On,
		"its dead letters are dropped, because exchange '%s' routes them to no queue", after.DeadLetters.Exchange)
	note(a.RoutedBefore && !after.DeadLetters.On, "messages that are rejected or expire are dropped from now on")
	note(before.TTL != after.TTL && f.Messages > 0, "the %d messages that it holds keep the time to live that they have", f.Messages)
	note(priorityLevels(a.Before) != priorityLevels(a.After) && f.MessagesReady > 0,
		"its %d ready messages are put into their new order before the next delivery", f.MessagesReady)
	note(tighter(before.DeliveryLimit, after.DeliveryLimit) && !after.DeadLetter,
		"a message that exceeds the delivery limit is dropped, because the queue has no dead letter exchange")
	note(after.Expires.Set || a.After.AutoDelete, "if the queue is deleted automatically, the next client declares it again in its own way")
	for _, v := range a.Overflow.Inflows {
		note(v.From.Name == a.After.Name, "%s messages beyond its length limit go to queue '%s' as dead letters", upTo(v.Messages), v.Queue.Name)
	}
	note(after.Overflow != queue.DropHead && a.isFull(after), "it is full under its new limit, and refuses publishes until it is shorter")
	return append(notes, a.withoutEffect()...)
}

// isFull reports whether the ready messages reach a length limit, so that one more message would exceed it.
func (a Alteration) isFull(s declare.Settings) bool {
	limits := loss.Limits{MaxLength: s.MaxLength.OrNil(), MaxBytes: s.MaxBytes.OrNil()}
	return limits.Exceeded(loss.Amount{Messages: int64(a.Figures.MessagesReady) + 1, Bytes: int64(a.Figures.MessageBytesReady)})
}

// withoutEffect describes the arguments and policy keys that the altered queue would ignore.
func (a Alteration) withoutEffect() (notes []string) {
	args, _ := declare.Arguments(a.After.Arguments) // declare.Alter has encoded them
	for _, n := range append(declare.Ineffective(args), declare.SettingsWithoutEffect(a.After)...) {
		notes = append(notes, fmt.Sprintf("%s has no effect: %s", n.Argument, n.Reason))
	}
	for _, s := range a.Settings() {
		value, given := args["x-"+s.Name]
		if _, byPolicy := a.After.Effective.Raw(s.Name); given && byPolicy && s.After != fmt.Sprint(value) {
			notes = append(notes, fmt.Sprintf("a policy's %s %s wins over the argument x-%[1]s", s.Name, s.After))
		}
	}
	return notes
}
