package check

import (
	"fmt"
	"slices"

	"warren/metadata/policy"
	"warren/metadata/state"
)

// ForeignKey says why a policy is passed over for queues of a type; "" if it is not.
func ForeignKey(p *state.Policy, t state.QueueType) string {
	key := p.Definition.ForeignKey(t.PolicyKind())
	if key == "" {
		return ""
	}
	if key == "delivery-limit" && t == state.Classic {
		return "classic queues do not have the key 'delivery-limit' unless delayed-retry-type stands beside it"
	}
	return fmt.Sprintf("%s queues do not have the key '%s'", t, key)
}

// PassedOver says, in a sentence for each type, which of the queues a policy matches and does not apply to. Of a policy that can apply to no
// queue at all it says so even if there is none yet.
func PassedOver(p *state.Policy, queues []*state.Queue) (sentences []string) {
	types := slices.DeleteFunc([]state.QueueType{state.Classic, state.Quorum, state.Stream}, func(t state.QueueType) bool {
		return !p.ApplyTo.Covers(t.PolicyKind())
	})
	useless := !slices.ContainsFunc(types, func(t state.QueueType) bool { return ForeignKey(p, t) == "" })
	matcher, err := policy.NewMatcher(p.Pattern)
	if err != nil {
		return nil // such a policy is refused
	}
	for _, t := range types {
		reason := ForeignKey(p, t)
		if reason == "" {
			continue
		}
		var names []string
		for _, q := range queues {
			if q.DeclaredType() == t && !state.IsHoldingQueue(q.Name) {
				if hit, _ := matcher.Match(q.Name); hit { // a pattern that takes too long is refused, too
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

// notePassedOver reports the policies that the import does not apply to queues which it brings or finds.
func (c *checker) notePassedOver() {
	if c.o.Single {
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
		for _, p := range slices.Concat(c.s.Policies(v.Name, false), c.s.Policies(v.Name, true)) {
			for _, sentence := range PassedOver(p, queues) {
				c.change(fmt.Sprintf("policy '%s' in vhost '%s'", p.Name, p.Vhost), sentence, "as in RabbitMQ; each type of queue needs a policy of its own")
			}
		}
	}
}
