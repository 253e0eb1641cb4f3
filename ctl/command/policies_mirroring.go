package command

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/admin/format"
	"warren/dataplane/base/info"
)

// Commands with which RabbitMQ's operators find and remove the policies that mirror queues.

func mirroringPolicyCommands() []command {
	both := []string{toolDiagnostics, toolQueues}
	return []command{
		listMatchingPoliciesCommand(), listMirroringPoliciesCommand(userPolicies(), both), listMirroringPoliciesCommand(operatorPolicies(), both),
		{
			name: "check_if_cluster_has_classic_queue_mirroring_policy", tools: both, group: groupMonitoring,
			summary: "Fails if a policy mirrors queues", running: true,
			banner: line(func(*call) string { return "Checking if cluster has any classic queue mirroring policy ..." }),
			run:    withClient(checkNoMirroringPolicy),
		},
		{
			name: "remove_classic_queue_mirroring_from_policies", tools: []string{toolCtl}, group: "Operations",
			summary: "Removes the keys ha-* from all policies, which leaves their queues with one copy", running: true,
			banner: line(func(*call) string {
				return "Will remove keys that enable classic queue mirroring from all regular and operator policies"
			}),
			run: change(removeMirroring),
		},
	}
}

// mirroringPolicies are the policies of one kind, in all virtual hosts, that set ha-mode.
func mirroringPolicies(ctx context.Context, node Client, w policyKind) (found []info.Policy, err error) {
	vhosts, err := admin.ListVHosts.All(ctx, node, admin.ObjectName{})
	if err != nil {
		return nil, err
	}
	for _, v := range vhosts {
		policies, err := w.all.All(ctx, node, admin.ObjectName{VHost: v.Name})
		if err != nil && admin.CodeOf(err) != admin.CodeNoSuchVHost { // the vhost was deleted meanwhile
			return nil, err
		}
		for _, p := range policies {
			if _, mirrors := definitionKeys(p.Definition)["ha-mode"]; mirrors {
				found = append(found, p)
			}
		}
	}
	return found, nil
}

func definitionKeys(definition info.JSON) (keys map[string]json.RawMessage) {
	_ = definition.Read(&keys) // a node sends a JSON object, or nothing
	return keys
}

// definitionValue is a policy's definition as RabbitMQ's tools print it: an object in JSON, otherwise a list of pairs.
func definitionValue(definition info.JSON) format.Definition {
	keys := definitionKeys(definition)
	pairs := format.Definition{}
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		decoder := json.NewDecoder(strings.NewReader(string(keys[key])))
		decoder.UseNumber()
		var value any
		_ = decoder.Decode(&value) // cannot fail: the text is part of valid JSON
		if list, ok := value.([]any); ok {
			value = format.List(list)
		}
		pairs = append(pairs, format.Pair{Name: key, Value: value})
	}
	return pairs
}

func policyColumns() []column[info.Policy] {
	type p = info.Policy
	return []column[p]{
		knownColumn("vhost", func(p p) any { return p.VHost }), knownColumn("name", func(p p) any { return p.Name }),
		knownColumn("pattern", func(p p) any { return p.Pattern }), knownColumn("apply-to", func(p p) any { return p.ApplyTo }),
		knownColumn("definition", func(p p) any { return definitionValue(p.Definition) }), knownColumn("priority", func(p p) any { return p.Priority }),
	}
}

func listMirroringPoliciesCommand(w policyKind, tools []string) command {
	kind := strings.ReplaceAll(w.prefix, "_", " ") + "policies"
	return command{
		name: "list_" + w.prefix + "policies_with_classic_queue_mirroring", tools: tools, group: groupMonitoring,
		summary: "Shows the " + kind + " of all virtual hosts that mirror queues", usage: "[--no-table-headers]", running: true,
		banner: line(func(*call) string { return "Listing " + kind + " with classic queue mirroring ..." }),
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			found, err := mirroringPolicies(ctx, node, w)
			if err != nil {
				return err
			}
			return table(c, found, policyColumns()...)
		}),
	}
}

func checkNoMirroringPolicy(ctx context.Context, c *call, node Client) error {
	report := map[string]any{"result": "error", "message": "Cluster reported policies enabling classic queue mirroring"}
	var lines []string
	for _, w := range []policyKind{userPolicies(), operatorPolicies()} {
		found, err := mirroringPolicies(ctx, node, w)
		if err != nil {
			return err
		}
		report[w.prefix+"policies"] = append([]info.Policy{}, found...)
		for _, p := range found {
			lines = append(lines, upperFirst(fmt.Sprintf("%spolicy %s enables classic queue mirroring", strings.ReplaceAll(w.prefix, "_", " "), p.Name)))
		}
	}
	switch {
	case len(lines) == 0:
		return c.passed("Cluster reported no policies that enable classic queue mirroring")
	case c.format == format.FormatJSON:
		text, err := format.JSON(report)
		if err != nil {
			return err
		}
		return &exitError{exitUnavailable, string(text)}
	case c.set["silent"]:
		return &exitError{status: exitUnavailable}
	}
	return &exitError{exitUnavailable, strings.Join(lines, "\n")}
}

// removeMirroring removes the keys ha-* from every policy that sets ha-mode, and deletes a policy that has no other keys.
func removeMirroring(ctx context.Context, _ *call, node Client) error {
	for _, w := range []policyKind{userPolicies(), operatorPolicies()} {
		found, err := mirroringPolicies(ctx, node, w)
		if err != nil {
			return err
		}
		for _, p := range found {
			keys := definitionKeys(p.Definition)
			maps.DeleteFunc(keys, func(key string, _ json.RawMessage) bool { return strings.HasPrefix(key, "ha-") })
			if len(keys) == 0 {
				err = w.remove.Do(ctx, node, admin.ObjectName{VHost: p.VHost, Name: p.Name})
			} else {
				rest, _ := json.Marshal(keys) // cannot fail: the keys were read from JSON
				p.Definition = info.JSON(rest)
				err = w.set.Do(ctx, node, p)
			}
			if err != nil {
				return fmt.Errorf("change policy '%s' in vhost '%s': %w", p.Name, p.VHost, err)
			}
		}
	}
	return nil
}
