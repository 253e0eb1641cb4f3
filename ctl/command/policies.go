package command

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

// This file has the commands that set, clear and list policies and operator policies. Both kinds share the code.

// policyKind holds the texts and the requests that differ between the commands for policies and those for operator policies.
type policyKind struct {
	prefix, list   string // prefix is inserted in the commands' names, as in set_PREFIXpolicy. list is the summary of the list command.
	summary, about string
	setting, clear string // what the banners of the set and clear commands call a policy
	listing        string // what the banner of the list command calls the policies
	set            admin.Action[info.Policy]
	remove         admin.Action[admin.ObjectName]
	all            admin.List[admin.ObjectName, info.Policy]
}

func userPolicies() policyKind {
	return policyKind{
		summary: "Sets a policy, or replaces the one of that name", about: "a policy", setting: "policy", clear: "policy",
		list: "Shows the policies of a virtual host", listing: "policies",
		set: admin.SetPolicy, remove: admin.ClearPolicy, all: admin.ListPolicies,
	}
}

func operatorPolicies() policyKind {
	return policyKind{
		prefix: "operator_", summary: "Sets an operator policy: bounds that users' policies cannot exceed",
		about: "an operator policy", setting: "operator policy override", clear: "operator policy",
		list: "Shows the operator policies of a virtual host", listing: "operator policy overrides",
		set: admin.SetOperatorPolicy, remove: admin.ClearOperatorPolicy, all: admin.ListOperatorPolicies,
	}
}

func setPolicyCommand(w policyKind) command {
	return command{
		name: "set_" + w.prefix + "policy", tools: []string{toolCtl}, group: "Policies",
		summary: w.summary,
		usage:   "[--vhost <vhost>] [--priority <priority>] [--apply-to <apply-to>] <name> <pattern> <definition>",
		details: []string{
			"<name>", "policy name (identifier)",
			"<pattern>", "regular expression for the names that the policy applies to",
			"<definition>", "JSON object of the policy's keys and values",
			"--priority <priority>", "policy priority",
			"--apply-to <queues | exchanges | all>", "what it is for; classic_queues, quorum_queues and streams name one type of queues",
		},
		guides:  []string{"parameters"},
		flags:   []flag{{"priority", 0, flagInteger}, {"apply-to", 0, flagText}},
		least:   3,
		most:    3,
		running: true, reviewed: true,
		check: func(c *call) error {
			if _, err := policyPriority(c); err != nil {
				return badArguments("Invalid options for this command:\n--priority : %s", c.text["priority"])
			}
			return nil
		},
		banner: func(c *call) []string {
			priority, _ := policyPriority(c)
			return []string{fmt.Sprintf(`Setting %s "%s" for pattern "%s" to "%s" with priority "%d" for vhost "%s" ...`,
				w.setting, c.args[0], c.args[1], c.args[2], priority, c.vhost)}
		},
		run: withClient(func(ctx context.Context, c *call, node Client) error { return setPolicy(ctx, c, node, w) }),
	}
}

func policyPriority(c *call) (int64, error) {
	text, ok := c.text["priority"]
	if !ok {
		return 0, nil
	}
	return strconv.ParseInt(text, 10, 64)
}

// setPolicy sets the policy on the command line.
func setPolicy(ctx context.Context, c *call, node Client, w policyKind) error {
	priority, err := policyPriority(c)
	if err != nil {
		return fmt.Errorf("priority: %w", err)
	}
	p := info.Policy{VHost: c.vhost, Name: c.args[0], Pattern: c.args[1], Definition: info.JSON(c.args[2]), Priority: priority, ApplyTo: "all"}
	if to, ok := c.text["apply-to"]; ok {
		p.ApplyTo = to
	}
	if !json.Valid([]byte(p.Definition)) {
		return &admin.Error{Code: admin.CodeBadJSON}
	}
	if err := w.set.Do(ctx, node, p); err != nil {
		return err
	}
	return c.done()
}

func clearPolicyCommand(w policyKind) command {
	return command{
		name: "clear_" + w.prefix + "policy", tools: []string{toolCtl}, group: "Policies",
		summary: "Removes " + w.about,
		usage:   "[--vhost <vhost>] <name>",
		details: []string{"<name>", "name of the policy"},
		guides:  []string{"parameters"},
		least:   1,
		most:    1,
		running: true, reviewed: true,
		banner: func(c *call) []string {
			return []string{fmt.Sprintf(`Clearing %s "%s" on vhost "%s" ...`, w.clear, c.args[0], c.vhost)}
		},
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			policies, _ := w.all.All(ctx, node, admin.ObjectName{VHost: c.vhost}) // the removal reports the same failure
			federates := slices.ContainsFunc(policies, func(p info.Policy) bool {
				return p.Name == c.args[0] && strings.Contains(string(p.Definition), `"federation-upstream`)
			})
			err := c.removeJobs(ctx, node, admin.RemovedJobs{VHost: c.vhost, Links: federates}, func() error {
				return w.remove.Do(ctx, node, admin.ObjectName{VHost: c.vhost, Name: c.args[0]})
			})
			switch admin.CodeOf(err) {
			case "":
				return c.done()
			case admin.CodeNotFound, admin.CodeNoSuchVHost:
				return errorf(exitUnavailable, "Parameter does not exist")
			}
			return err
		}),
	}
}

func listPoliciesCommand(w policyKind) command {
	return command{
		name: "list_" + w.prefix + "policies", tools: readOnlyTools(), group: "Policies",
		summary: w.list,
		usage:   "[--vhost <vhost>] [--no-table-headers] [--timeout <timeout>]",
		guides:  []string{"parameters"},
		running: true,
		banner: func(c *call) []string {
			return []string{fmt.Sprintf(`Listing %s for vhost "%s" ...`, w.listing, c.vhost)}
		},
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			policies, err := w.all.All(ctx, node, admin.ObjectName{VHost: c.vhost})
			if err != nil {
				return err
			}
			rows := c.rows([]string{"vhost", "name", "pattern", "apply-to", "definition", "priority"}, true)
			for _, p := range policies {
				if err := rows.Row([]any{p.VHost, p.Name, p.Pattern, p.ApplyTo, string(p.Definition), p.Priority}); err != nil {
					return err
				}
			}
			return rows.Close()
		}),
	}
}
