package command

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/metadata/policy"
	"warren/metadata/state"
)

func listMatchingPoliciesCommand() command {
	return command{
		name: "list_policies_that_match", tools: []string{toolDiagnostics}, group: "Policies",
		summary: "Shows the policies that could apply to a queue or an exchange, the one that does first",
		usage:   "[--vhost <vhost>] [--object-type <queue|exchange>] <name>", flags: []flag{{"object-type", 0, flagText}},
		least: 1, most: 1, running: true,
		check: func(c *call) error {
			if kind := objectType(c); kind != "queue" && kind != "exchange" {
				return badArguments("--object-type must be queue or exchange, not %q", kind)
			}
			return nil
		},
		banner: line(func(c *call) string {
			return fmt.Sprintf("Listing policies that match %s '%s' in vhost '%s' ...", objectType(c), c.args[0], c.vhost)
		}),
		run: withClient(listMatchingPolicies),
	}
}

func objectType(c *call) string { return cmp.Or(c.text["object-type"], "queue") }

func listMatchingPolicies(ctx context.Context, c *call, node Client) error {
	kind, err := policyKindOf(ctx, c, node)
	if err != nil {
		return err
	}
	all, err := admin.ListPolicies.All(ctx, node, admin.ObjectName{VHost: c.vhost})
	if err != nil {
		return err
	}
	all = slices.DeleteFunc(all, func(p info.Policy) bool {
		m, err := policy.NewMatcher(p.Pattern)
		if err != nil || !policy.ApplyTo(p.ApplyTo).Covers(kind) {
			return true
		}
		matches, _ := m.Match(c.args[0]) // a pattern that fails to evaluate matches nothing
		definition, _ := policy.Parse(string(p.Definition), false)
		return !matches || definition.ForeignKey(kind) != "" // a key that this kind does not support disables the whole policy
	})
	slices.SortStableFunc(all, func(a, b info.Policy) int { return cmp.Compare(b.Priority, a.Priority) })
	return table(c, all, policyColumns()...)
}

// policyKindOf looks up the queue or exchange that the command line names, and returns the apply-to kind under which policies match it.
func policyKindOf(ctx context.Context, c *call, node Client) (policy.ApplyTo, error) {
	missing := errorf(exitUnavailable, "no %s '%s' in vhost '%s'", objectType(c), c.args[0], c.vhost)
	if objectType(c) == "exchange" {
		exchanges, err := admin.ListExchanges.All(ctx, node, admin.ObjectName{VHost: c.vhost})
		if err == nil && !slices.ContainsFunc(exchanges, func(x info.Exchange) bool { return x.Name == c.args[0] }) {
			err = missing
		}
		return policy.ApplyToExchanges, err
	}
	queues, err := admin.ListQueues.All(ctx, node, admin.QueueQuery{VHost: c.vhost})
	if err != nil {
		return "", err
	}
	for _, q := range queues {
		if kind, known := state.ParseQueueType(q.TypeName()); known && q.Name == c.args[0] {
			return kind.PolicyKind(), nil
		}
	}
	return "", missing
}
