package check

import (
	"fmt"
	"slices"

	"warren/metadata/policy"
	"warren/metadata/state"
)

// SkipReason says why a policy is passed over (not applied) for queues of a type: it has a key that this type does not support. It returns
// "" if the policy applies.
func SkipReason(p *state.Policy, t state.QueueType) string {
	key := p.Definition.ForeignKey(t.PolicyKind())
	if key == "" {
		return ""
	}
	if key == "delivery-limit" && t == state.Classic {
		return "classic queues do not have the key 'delivery-limit' unless delayed-retry-type stands beside it"
	}
	return fmt.Sprintf("%s queues do not have the key '%s'", t, key)
}

// SkipWarnings returns, for each queue type, a sentence about the queues that a policy matches but does not apply to. If the policy can apply
// to no type at all, it says so even if no queue matches yet.
func SkipWarnings(p *state.Policy, queues []*state.Queue) (sentences []string) {
	types := slices.DeleteFunc([]state.QueueType{state.Classic, state.Quorum, state.Stream}, func(t state.QueueType) bool {
		return !p.ApplyTo.Covers(t.PolicyKind())
	})
	useless := !slices.ContainsFunc(types, func(t state.QueueType) bool { return SkipReason(p, t) == "" })
	matcher, err := policy.NewMatcher(p.Pattern)
	if err != nil {
		return nil // a policy with an invalid pattern is refused elsewhere
	}
	for _, t := range types {
		reason := SkipReason(p, t)
		if reason == "" {
			continue
		}
		var names []string
		for _, q := range queues {
			if q.DeclaredType() == t && !state.IsHoldingQueue(q.Name) {
				if hit, _ := matcher.Match(q.Name); hit { // a pattern that takes too long is refused elsewhere
					names = append(names, q.Name)
				}
			}
		}
		switch {
		case len(names) == 1:
			sentences = append(sentences, fmt.Sprintf("it is passed over for queue '%s': %s", names[0], reason))
		case len(names) > 1:
			sentences = append(sentences, fmt.Sprintf("it is passed over for %d queues, such as '%s': %s", len(names), names[0], reason))
		case useless:
			sentences = append(sentences, fmt.Sprintf("it will be passed over for every %s queue: %s", t, reason))
		}
	}
	return sentences
}

// notePassedOver reports the policies that match queues but do not apply to them, in the virtual hosts where the import sets a policy or
// declares a queue.
func (c *checker) notePassedOver() {
	if c.o.SingleObjects { // declarations of single objects, not a file
		return
	}
	touched := map[string]bool{}
	for _, cmd := range c.out.Commands {
		switch cmd := cmd.(type) {
		case *state.SetPolicy:
			touched[cmd.Policy.Vhost] = true
		case *state.DeclareQueue:
			touched[cmd.Vhost] = true
		}
	}
	for _, v := range c.s.Vhosts() {
		if !touched[v.Name] {
			continue
		}
		queues := c.s.VhostQueues(v.Name)
		for _, p := range slices.Concat(c.s.Policies(v.Name, false), c.s.Policies(v.Name, true)) { // policies, then operator policies
			for _, sentence := range SkipWarnings(p, queues) {
				c.noteChange(fmt.Sprintf("policy '%s' in vhost '%s'", p.Name, p.Vhost), sentence, "as in RabbitMQ; each type of queue needs a policy of its own")
			}
		}
	}
}
