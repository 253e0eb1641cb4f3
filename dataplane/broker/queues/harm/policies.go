package harm

import (
	"fmt"
	"slices"
	"strings"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/declare"
	"warren/metadata/placement"
	"warren/metadata/policy"
	"warren/metadata/state"
)

// This file finds the ways in which a policy that is set does not do what its author probably meant.

func (c *comparison) examinePolicies() {
	for _, d := range c.diff.Policies {
		c.examinePolicy(d.After, false)
	}
	for _, d := range c.diff.OperatorPolicies {
		c.examinePolicy(d.After, true)
	}
}

// examinePolicy examines a policy that is set in a virtual host that existed before. p is nil for a policy that is cleared.
func (c *comparison) examinePolicy(p *state.Policy, operator bool) {
	if p == nil || p.ApplyTo == policy.ApplyToExchanges {
		return
	}
	if _, existed := c.before.Vhost(p.Vhost); !existed {
		return
	}
	note := func(kind info.EffectKind, text string) {
		c.add(info.Effect{Kind: kind, VHost: p.Vhost, ObjectType: "policy", Detail: text}, p.Name, 0)
	}
	queues, hasQueues := c.after.VhostQueues(p.Vhost), false
	for _, sentence := range SkipWarnings(p, queues, true) {
		note(info.EffectPassedOver, sentence)
	}
	if sentence, fatal := UnmetMirroring(p, c.nodes); fatal {
		note(info.EffectPassedOver, sentence)
	}
	for _, q := range queues {
		if policyOf(q, operator) == p.Name {
			hasQueues = true
			c.findSingleCopies(policyCause(p.Name, operator), q)
		}
	}
	c.findTies(p, operator, queues)
	var to declare.DeadLetters
	to.Exchange, to.On = p.Definition.String("dead-letter-exchange")
	to.Key, to.HasKey = p.Definition.String("dead-letter-routing-key")
	if hasQueues || !to.On { // compareDeadLetters judges the address of each queue
		return
	}
	if why := c.deadEnd(p.Vhost, to); why != "" {
		note(info.EffectNote, "its dead letters have no route: "+why)
	}
}

func policyOf(q *state.Queue, operator bool) string {
	if operator {
		return q.OperatorPolicy
	}
	return q.Policy
}

// findTies finds the policies of the same priority as p that match a queue which p matches too. The first by name applies, which an operator
// may not expect. It runs only the pattern of p: another policy matches a queue if the queue has that policy, or had it and the policy is unchanged.
func (c *comparison) findTies(p *state.Policy, operator bool, queues []*state.Queue) {
	rivals, earlier := map[string]bool{}, c.before.Policies(p.Vhost, operator)
	for _, o := range c.after.Policies(p.Vhost, operator) {
		if o != p && o.Priority == p.Priority && slices.Contains(earlier, o) {
			rivals[o.Name] = true
		}
	}
	matcher, err := policy.StoredMatcher(p.Pattern)
	for i := 0; i < len(queues) && len(rivals) > 0 && err == nil; i++ {
		q := queues[i]
		rival := policyOf(q, operator)
		if was, existed := c.before.QueueByID(q.ID); existed && rival == p.Name {
			rival = policyOf(was, operator)
		}
		if !rivals[rival] || !p.ApplyTo.Covers(q.DeclaredType().PolicyKind()) || SkipReason(p, q.DeclaredType()) != "" {
			continue
		}
		var matches bool
		if matches, err = matcher.Match(q.Name); matches {
			delete(rivals, rival)
			c.add(info.Effect{Kind: info.EffectTie, VHost: p.Vhost, ObjectType: "policy", Detail: fmt.Sprintf(
				"policy '%s' also has priority %d and matches queue '%s'; '%s' applies, as the first by name",
				rival, p.Priority, q.Name, min(rival, p.Name))}, p.Name, 0)
		}
	}
}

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

// SkipWarnings returns, for each queue type, a sentence about the queues that a policy matches but does not apply to. With orNone, a policy that
// can apply to no type at all gets a sentence even if no queue matches yet.
func SkipWarnings(p *state.Policy, queues []*state.Queue, orNone bool) (sentences []string) {
	types := slices.DeleteFunc([]state.QueueType{state.Classic, state.Quorum, state.Stream}, func(t state.QueueType) bool {
		return !p.ApplyTo.Covers(t.PolicyKind())
	})
	useless := orNone && !slices.ContainsFunc(types, func(t state.QueueType) bool { return SkipReason(p, t) == "" })
	types = slices.DeleteFunc(types, func(t state.QueueType) bool { return SkipReason(p, t) == "" })
	hasSkippedType := func(q *state.Queue) bool { return slices.Contains(types, q.DeclaredType()) }
	if !useless && !slices.ContainsFunc(queues, hasSkippedType) { // the usual case, which needs no compiled pattern
		return nil
	}
	matcher, err := policy.NewMatcher(p.Pattern)
	if err != nil {
		return nil // a policy with an invalid pattern is refused elsewhere
	}
	for _, t := range types {
		reason := SkipReason(p, t)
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

// UnmetMirroring describes the mirroring that a policy demands and these nodes cannot provide, even when all of them are up. sentence is empty if
// they can provide it. fatal means that the policy's queues refuse every publish.
func UnmetMirroring(p *state.Policy, nodes []*state.Node) (sentence string, fatal bool) {
	var names []string
	for _, n := range nodes {
		if !n.Witness {
			names = append(names, n.Name)
		}
	}
	ha := p.Definition.HA()
	// copies is the most copies that a queue of this policy can get, and limit says why.
	copies, limit := len(names), fmt.Sprintf("the cluster has only %d nodes for queues", len(names))
	if len(names) == 1 {
		limit = "the cluster has only one node for queues"
	}
	var unknownNodes []string
	switch ha.Mode {
	case "":
		return "", false
	case placement.ModeExactly:
		if ha.Count < copies {
			copies, limit = ha.Count, fmt.Sprintf("ha-params allows only %d", ha.Count)
		}
	case placement.ModeNodes:
		listed := slices.Compact(slices.Sorted(slices.Values(ha.Nodes)))
		unknownNodes = slices.DeleteFunc(slices.Clone(listed), func(name string) bool { return slices.Contains(names, name) })
		copies = len(listed) - len(unknownNodes)
		limit = fmt.Sprintf("ha-params names only %d of the cluster's nodes for queues", copies)
	}
	switch {
	case ha.MinInSync > max(copies, 1):
		return fmt.Sprintf("its queues refuse every publish: ha-min-in-sync demands %d synchronised copies, and %s", ha.MinInSync, limit), true
	case len(unknownNodes) > 0:
		return "its ha-params names " + strings.Join(unknownNodes, " and ") + ", which the cluster does not have as nodes for queues", false
	case ha.Mode == placement.ModeExactly && ha.Count > copies:
		return fmt.Sprintf("it asks for %d copies, and %s", ha.Count, limit), false
	}
	return "", false
}
