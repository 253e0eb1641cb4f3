package command

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/admin/format"
	"warren/ctl/monitor/health"
)

// This file has the commands of rabbitmq-queues for quorum queues and their members, and the checks of whether a node can stop without
// costing a majority.

func quorumCommands() []command {
	add := quorumQueueCommand("add_member", "Replication", "Gives a node a copy of a quorum queue", "Adding a replica for queue %[1]s on node %[2]s...",
		"[--vhost <vhost>] <queue> <node> [--membership <promotable|voter>] [--timeout <timeout>]", changeMember(admin.AddMember, "quorum"))
	add.flags, add.check = []flag{{"membership", 0, flagText}}, checkMembership
	remove := quorumQueueCommand("delete_member", "Replication", "Takes a node's copy of a quorum queue away",
		"Removing a replica of queue %[1]s on node %[2]s...", "[--vhost <vhost>] <queue> <node>", changeMember(admin.DeleteMember, "quorum"))
	remove = withForceFlag(remove)
	peek := quorumQueueCommand("peek", groupMonitoring, "Shows the message at a position of a quorum or classic queue, which stays there",
		"Peeking at quorum queue %[1]s at position %[2]s on node %[3]s ...", "[--vhost <vhost>] <queue> <position> [--timeout <timeout>]", peekQuorum)
	peek.check = func(c *call) error {
		if n, err := strconv.Atoi(c.args[1]); err != nil || n < 1 {
			return badArguments("position value must be a positive integer")
		}
		return nil
	}
	status := quorumQueueCommand("quorum_status", groupMonitoring, "Shows the members of a quorum queue, and how far each is",
		"Status of quorum queue %[1]s on node %[3]s ...", "[--vhost <vhost>] <queue>", quorumStatus)
	reclaim := quorumQueueCommand("reclaim_quorum_memory", groupOperations, "Has no effect: a quorum queue keeps no log in memory",
		"Will flush Raft WAL of quorum queue %[1]s ...", "[--vhost <vhost>] <quorum queue>", func(ctx context.Context, c *call, node Client) error {
			if _, err := queueMembers(ctx, c, node, "quorum", "This operation is not applicable to %s queues"); err != nil {
				return err
			}
			return c.answer("There is nothing to flush: the queue keeps no log in memory", nil)
		})
	for _, cmd := range []*command{&status, &reclaim} {
		cmd.tools, cmd.least, cmd.most = []string{toolQueues, toolDiagnostics}, 1, 1
	}
	return []command{add, remove, peek, status, reclaim, growCommand(), withForceFlag(shrinkCommand())}
}

// quorumQueueCommand builds a command with two arguments, of which the first is a queue. banner is a format that gets both arguments and the
// node's name.
func quorumQueueCommand(name, group, summary, banner, usage string, run func(context.Context, *call, Client) error) command {
	return command{
		name: name, tools: []string{toolQueues}, group: group, summary: summary, usage: usage, guides: []string{"quorum-queues"}, running: true,
		details: []string{"<queue>", "quorum queue name"}, least: 2, most: 2, run: withClient(run),
		banner: line(func(c *call) string { return fmt.Sprintf(banner, c.args[0], c.args[len(c.args)-1], c.node) }),
	}
}

// withForceFlag adds --force to a command that removes copies of queues. The usage line stays as in RabbitMQ.
func withForceFlag(cmd command) command {
	cmd.flags = append(cmd.flags, flag{"force", 0, flagBool})
	cmd.details = append(cmd.details, "--force", "go on even if that costs a majority or the last complete copies")
	return cmd
}

func checkMembership(c *call) error {
	if why := admin.CheckMembership(c.text["membership"]); why != "" {
		return badArguments("%s", why)
	}
	return nil
}

// memberError rewords the errors of a request about one queue. otherType is the message for a queue of the wrong type, with %s for that
// type.
func memberError(err error, otherType string) error {
	switch admin.CodeOf(err) {
	case admin.CodeNotFound, admin.CodeNoSuchVHost:
		return errorf(exitUnavailable, "not_found")
	case admin.CodeQueueType:
		return errorf(exitUnavailable, otherType, admin.TextOf(err))
	}
	return err
}

// queueMembers returns the members of the queue on the command line, which must be of the type kind. otherType is the error's format if it
// is not.
func queueMembers(ctx context.Context, c *call, node Client, kind, otherType string) ([]admin.MemberState, error) {
	all, err := admin.MemberStatus.All(ctx, node, admin.MemberRequest{VHost: c.vhost, Name: c.args[0], Type: kind})
	return all, memberError(err, otherType)
}

// changeMember returns the run function that adds or deletes a member of a queue of the type kind.
func changeMember(action admin.Action[admin.MemberRequest], kind string) func(context.Context, *call, Client) error {
	return func(ctx context.Context, c *call, node Client) error {
		err := action.Do(ctx, node, admin.MemberRequest{VHost: c.vhost, Name: c.args[0], Type: kind, Node: c.args[1], Force: c.set["force"]})
		if code := admin.CodeOf(err); code == admin.CodeNotFound || code == admin.CodeNoSuchVHost {
			return &exitError{exitDataErr, fmt.Sprintf("queue '%s' was not found in virtual host '%s'", c.args[0], c.vhost)}
		}
		return memberError(err, "Cannot add members to a %s queue") // RabbitMQ says "add" for both commands
	}
}

// printBordered prints rows as a table with borders, unless a formatter was chosen.
func (c *call) printBordered(rows [][]admin.Field) error {
	var names []string
	for _, f := range rows[0] {
		names = append(names, f.Name)
	}
	out := c.rows(names, true) // true: all rows are known beforehand
	if _, chosen := c.text["formatter"]; !chosen {
		out = c.borderedRows(names)
	}
	for _, row := range rows {
		values := make([]any, len(row))
		for i, f := range row {
			values[i] = f.Value
		}
		if err := out.Row(values); err != nil {
			return err
		}
	}
	return out.Close()
}

func quorumStatus(ctx context.Context, c *call, node Client) error {
	all, err := queueMembers(ctx, c, node, "quorum", "Cannot get quorum status of a %s queue")
	if err != nil {
		return err
	}
	var rows [][]admin.Field
	for _, m := range all {
		rows = append(rows, m.Fields())
	}
	return c.printBordered(rows)
}

// peekBytes is how much of a body peek shows.
const peekBytes = 64

// peekQuorum implements peek, which Warren also allows for classic queues.
func peekQuorum(ctx context.Context, c *call, node Client) error {
	_, err := admin.MemberStatus.All(ctx, node, admin.MemberRequest{VHost: c.vhost, Name: c.args[0], Type: "quorum"})
	classic := admin.CodeOf(err) == admin.CodeQueueType && admin.TextOf(err) == "classic"
	if err != nil && !classic {
		return memberError(err, "Cannot peek into a %s queue")
	}
	position, _ := strconv.Atoi(c.args[1]) // validated by the command's check
	found, err := admin.Peek.All(ctx, node, admin.PeekQuery{VHost: c.vhost, Name: c.args[0], Offset: position - 1, Count: 1, Truncate: peekBytes})
	if err != nil {
		return err
	}
	if len(found) == 0 {
		return errorf(exitUnavailable, "Target queue does not have a message at that position")
	}
	fields, err := peekedFields(&found[0])
	if err != nil {
		return err
	}
	if classic && found[0].Returns == 0 { // a classic queue counts deliveries only for delayed retries
		delete(fields, "header.x-delivery-count")
	}
	if c.format == format.FormatJSON {
		return c.printJSON(map[string]any{"result": "ok", "message": fields})
	}
	var rows [][]admin.Field
	for _, key := range slices.Sorted(maps.Keys(fields)) {
		rows = append(rows, []admin.Field{{Name: "keys", Value: key}, {Name: "values", Value: fields[key]}})
	}
	return c.printBordered(rows)
}

// peekedFields are a message's properties, with each header as a field of its own.
func peekedFields(m *admin.PeekedMessage) (map[string]any, error) {
	fields := map[string]any{
		"exchange": m.Exchange, "routing_keys": format.List{m.RoutingKey}, fmt.Sprintf("payload (max %d bytes)", peekBytes): string(m.Body),
	}
	var properties, headers map[string]json.RawMessage
	if err := m.Properties.Read(&properties); err != nil {
		return nil, fmt.Errorf("read the message's properties: %w", err)
	}
	if json.Unmarshal(properties["headers"], &headers) == nil {
		delete(properties, "headers")
	}
	for name, v := range headers {
		properties["header."+name] = v
	}
	for name, v := range properties {
		var text string
		if number, err := strconv.ParseInt(string(v), 10, 64); err == nil {
			fields[name] = number
		} else if json.Unmarshal(v, &text) == nil {
			fields[name] = text
		} else {
			fields[name] = string(v)
		}
	}
	fields["header.x-delivery-count"] = m.Returns
	return fields, nil
}

func growCommand() command {
	return command{
		name: "grow", tools: []string{toolQueues}, group: "Cluster", guides: []string{"quorum-queues"}, least: 2, most: 2, running: true,
		summary: "Gives a node a copy of all quorum queues, or of those with an even number of members",
		usage:   "<node> <all | even> [--vhost-pattern <pattern>] [--queue-pattern <pattern>] [--membership <promotable|voter>] [--errors-only]",
		flags:   []flag{{"vhost-pattern", 0, flagText}, {"queue-pattern", 0, flagText}, {"membership", 0, flagText}, {"errors-only", 0, flagBool}},
		check: func(c *call) error {
			if c.args[1] != "all" && c.args[1] != "even" {
				return badArguments("Invalid strategy: %s. Please use one of: all, even", c.args[1])
			}
			return checkMembership(c)
		},
		banner: line(func(c *call) string { return fmt.Sprintf("Growing %s quorum queues on %s...", c.args[1], c.args[0]) }),
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			return c.reportResize(admin.Grow.All(ctx, node, admin.GrowRequest{
				Node: c.args[0], VHostPattern: c.text["vhost-pattern"], QueuePattern: c.text["queue-pattern"], Even: c.args[1] == "even",
			}))
		}),
	}
}

func shrinkCommand() command {
	return command{
		name: "shrink", tools: []string{toolQueues}, group: "Cluster", guides: []string{"quorum-queues"}, least: 1, most: 1, running: true,
		summary: "Takes the copies of all quorum queues away from a node", usage: "<node> [--errors-only]",
		flags:  []flag{{"errors-only", 0, flagBool}},
		banner: line(func(c *call) string { return fmt.Sprintf("Shrinking quorum queues on %s...", c.args[0]) }),
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			queues, err := admin.Shrink.All(ctx, node, admin.Removal{Name: c.args[0], Force: c.set["force"]})
			if admin.CodeOf(err) == admin.CodeNotFound { // scripts shrink nodes that they have already removed
				print(c.env.Stderr, fmt.Sprintf("Warning: node %s is not a member of the cluster\n", c.args[0]))
				err = nil
			}
			return c.reportResize(queues, err)
		}),
	}
}

// reportResize prints the result of grow or shrink. It fails if any queue could not be changed, so that a script does not carry on as if all had
// been.
func (c *call) reportResize(queues []admin.ResizeResult, err error) error {
	switch admin.CodeOf(err) {
	case "":
	case admin.CodeNotFound:
		return badArguments("node %s is not a member of the cluster", c.args[0])
	default:
		return err
	}
	failed := slices.DeleteFunc(slices.Clone(queues), func(q admin.ResizeResult) bool { return q.Error == "" })
	if c.set["errors-only"] {
		queues = failed
	}
	if err := c.printResized(queues); err != nil || len(failed) == 0 {
		return err
	}
	return errorf(exitUnavailable, "the members on %s are unchanged for %d of the queues; their rows say why", c.args[0], len(failed))
}

func (c *call) printResized(queues []admin.ResizeResult) error {
	if len(queues) == 0 && c.format != format.FormatJSON {
		return c.message("")
	}
	type r = admin.ResizeResult
	return printRows(c, []column[r]{
		knownColumn("vhost", func(q r) any { return q.VHost }), knownColumn("name", func(q r) any { return q.Name }),
		knownColumn("size", func(q r) any { return q.Size }), knownColumn("result", func(q r) any {
			if q.Error != "" {
				return "error: " + q.Error
			}
			return "ok"
		}),
	}, queues, true)
}

func awaitQuorumCommand() command {
	return command{
		name: "await_online_quorum_plus_one", tools: []string{toolUpgrade}, group: "Upgrade",
		summary: "Waits until the cluster and every quorum queue keep their majorities without the node, so that the node can be stopped",
		guides:  []string{"quorum-queues", "upgrade"},
		limit:   awaitMirrorLimit,
		running: true,
		banner: line(func(c *call) string {
			return fmt.Sprintf("Will wait for a quorum + 1 of nodes to be online for all quorum queues and streams for %d seconds...",
				int64(c.timeout.Seconds()))
		}),
		run: awaitSafeToStop("time is up, no quorum + 1 online replicas came online for at least some quorum queues or streams", admin.QuorumCritical),
	}
}

const nodeStillNeededText = "time is up, and the cluster still needs the node"

// awaitSafeToStop returns a run function that waits until none of the requests finds the node indispensable, and then prints the last
// request's warnings. The last running node of a cluster that is being stopped (Last) does not wait, and neither does a cluster's only node
// (Alone). timeUp is the first line of the error if queues still need the node at the timeout.
func awaitSafeToStop(timeUp string, requests ...admin.Query[admin.None, admin.CriticalReport]) func(context.Context, *call) error {
	return withClient(func(ctx context.Context, c *call, node Client) error {
		var last, refusal health.StopVerdict
		err := waitFor(ctx, func() (bool, error) {
			for _, request := range requests {
				verdict, err := health.CheckStop(ctx, node, request)
				if err != nil {
					return false, err
				}
				if !verdict.IsSafe() && !verdict.Last {
					refusal = verdict
					return false, nil
				}
				last = verdict
			}
			return true, nil
		})
		switch late := errors.Is(err, context.DeadlineExceeded) || admin.CodeOf(err) == admin.CodeTimeout; {
		case late && len(refusal.Costs) > 0 && len(refusal.Queues) == 0:
			return errorf(exitUnavailable, "%s\n%s", nodeStillNeededText, c.stopCostText(refusal.Costs))
		case late && len(refusal.Costs) > 0:
			return errorf(exitUnavailable, "%s\n%s", timeUp, c.stopCostText(refusal.Costs))
		case late:
			return errorf(exitUnavailable, "%s", timeUp)
		case err == nil && last.Alone:
			return c.message("Target node seems to be the only one in a single node cluster, the command does not apply")
		case err == nil && last.Last && len(last.Costs) > 0:
			c.warn("all other nodes have been stopped, so there is nothing to wait for. " + c.stopCostText(last.Costs))
		case err == nil:
			c.warnOfRemainingRisks(last)
		}
		return err
	})
}

func (c *call) stopCostText(costs []string) string {
	return fmt.Sprintf("If node %s is stopped now, %s", c.node, joinClauses(costs))
}

// warnOfRemainingRisks warns of the risks that remain although the node may stop.
func (c *call) warnOfRemainingRisks(v health.StopVerdict) {
	c.warnOfUnchecked(v.Unchecked)
	if len(v.Unmirrored) > 0 {
		c.warn("some queues have their only copy on this node. " + c.stopCostText(v.Unmirrored))
	}
}

func quorumCriticalCommand() command {
	return command{
		name: "check_if_node_is_quorum_critical", tools: []string{toolQueues, toolDiagnostics}, group: "Observability",
		summary: "Fails when stopping the node would leave the cluster or a quorum queue without a majority",
		usage:   timeoutUsage,
		running: true,
		banner: line(func(c *call) string {
			return fmt.Sprintf("Checking if node %s is critical for quorum of any queues/streams ...", c.node)
		}),
		run: checkCritical(admin.QuorumCritical, criticalCheckTexts{
			none: "Node %s reported no queues/streams with minimum quorum", some: "Node %s reported local queues with minimum online quorum",
			each: "%s will become unavailable if node %s stops",
		}),
	}
}

// criticalCheckTexts holds the message formats of a check of whether a node may stop. none is for success and some for failure; both take the
// node's name. The format "each" describes one endangered queue, and takes the queue's name and the node's.
type criticalCheckTexts struct{ none, some, each string }

// checkCritical returns the run function of a check that fails, and names the endangered queues, if request finds that the node cannot stop
// safely.
func checkCritical(request admin.Query[admin.None, admin.CriticalReport], words criticalCheckTexts) func(context.Context, *call) error {
	return withClient(func(ctx context.Context, c *call, node Client) error {
		verdict, err := health.CheckStop(ctx, node, request)
		switch {
		case err != nil:
			return err
		case verdict.Alone:
			return c.passed("Target node seems to be the only one in a single node cluster, the check does not apply")
		case verdict.IsSafe():
			c.warnOfRemainingRisks(verdict)
			return c.passed(fmt.Sprintf(words.none, c.node))
		}
		var lines []string
		message := fmt.Sprintf(words.some, c.node)
		if len(verdict.Cluster) > 0 {
			message = c.stopCostText(verdict.Cluster)
			lines = append(lines, message)
		}
		list := format.List{}
		for i, q := range verdict.CriticalQueues {
			each := words.each
			if i < len(verdict.Refusing) && verdict.Refusing[i] {
				each = "%s would have fewer synchronised copies than ha-min-in-sync demands if node %s is stopped"
			}
			lines = append(lines, fmt.Sprintf(each, q.ReadableName, c.node))
			list = append(list, map[string]any{"name": q.Name, "readable_name": q.ReadableName, "type": q.Type, "virtual_host": q.VirtualHost})
		}
		if c.format != format.FormatJSON {
			return c.failCheck(strings.Join(lines, "\n"))
		}
		text, err := format.JSON(map[string]any{"result": "error", "queues": list, "message": message})
		if err != nil {
			return err
		}
		return &exitError{exitUnavailable, string(text)}
	})
}
