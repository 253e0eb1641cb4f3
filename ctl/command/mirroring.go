package command

import (
	"context"
	"fmt"

	"warren/ctl/admin"
	"warren/ctl/admin/format"
	"warren/ctl/admin/locate"
	"warren/dataplane/base/info"
)

// This file has the commands with which an operator moves or promotes the masters of mirrored queues: transfer and promote, which RabbitMQ
// lacks, and rebalance.

func transferCommand() command {
	return command{
		name: "transfer", tools: []string{toolCtl}, group: "Queues",
		summary: "Moves the master of a mirrored queue to a node with a synchronised mirror, without loss",
		usage:   "[--vhost <vhost>] <queue> <node>",
		details: []string{"<queue>", "Queue name", "<node>", "Node of a synchronised mirror, the new master"},
		guides:  []string{"ha"},
		least:   2,
		most:    2,
		running: true,
		banner: func(c *call) []string {
			return []string{fmt.Sprintf("Moving the master of queue '%s' in vhost '%s' to %s ...", c.args[0], c.vhost, c.args[1])}
		},
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			to, err := locate.NodeName(c.args[1], c.env.Hostname)
			if err != nil {
				return err
			}
			warnIfMoveDeletes(ctx, c, node, to)
			err = admin.TransferQueue.Do(ctx, node, admin.QueueOnNode{VHost: c.vhost, Name: c.args[0], Node: to})
			if err != nil {
				return noQueue(c, err)
			}
			return c.done()
		}),
	}
}

// queueWithFigures fetches a queue with its statistics, for use in a warning. It returns the zero value if the queue is not found or the
// request fails.
func queueWithFigures(ctx context.Context, node Client, vhost, name string) info.Queue {
	queues, _ := admin.ListQueues.All(ctx, node, admin.QueueQuery{VHost: vhost, Name: name, Figures: true})
	for _, q := range queues {
		if q.Name == name {
			return q
		}
	}
	return info.Queue{}
}

// warnIfMoveDeletes warns if moving the master would delete the queue, as happens to an auto-delete queue when the move cancels all its
// consumers.
func warnIfMoveDeletes(ctx context.Context, c *call, node Client, to string) {
	if q := queueWithFigures(ctx, node, c.vhost, c.args[0]); q.EndsWithMove && q.Node != to {
		c.warn(fmt.Sprintf("queue '%s' has %d messages, and %s", q.Name, q.Messages, info.EndsWithMoveText))
	}
}

func promoteCommand() command {
	return command{
		name: "promote", tools: []string{toolCtl}, group: "Queues",
		summary: "Promotes a mirror of a queue that is down, after showing what would be lost",
		usage:   "[--vhost <vhost>] <queue> [--on <node>] [--yes]",
		details: []string{
			"<queue>", "Queue name",
			"--on <node>", "node whose copy is to become the master; without it the copy that loses least is chosen",
			"--yes", "promote the copy; without this option nothing is changed",
		},
		guides:  []string{"ha"},
		flags:   []flag{{"on", 0, flagText}, {"yes", 0, flagBool}},
		least:   1,
		most:    1,
		running: true,
		banner: func(c *call) []string {
			return []string{fmt.Sprintf("Looking for a copy of queue '%s' in vhost '%s' that can be promoted ...", c.args[0], c.vhost)}
		},
		run: withClient(promote),
	}
}

func promote(ctx context.Context, c *call, node Client) error {
	at := admin.QueueOnNode{VHost: c.vhost, Name: c.args[0]}
	if on, ok := c.text["on"]; ok {
		var err error
		if at.Node, err = locate.NodeName(on, c.env.Hostname); err != nil {
			return err
		}
	}
	plan, err := admin.PlanPromotion.Ask(ctx, node, at)
	if err != nil {
		return noQueue(c, err)
	}
	print(c.env.Stdout, explainPlan(plan))
	if !c.set["yes"] {
		return errorf(exitUnavailable, "nothing was changed; repeat the command with --yes to promote the copy")
	}
	if err := admin.PromoteQueue.Do(ctx, node, plan); err != nil {
		return err
	}
	return c.message(fmt.Sprintf("The copy on %s is the master", plan.Node))
}

// explainPlan says what a promotion would cost.
func explainPlan(p admin.PromotionPlan) string {
	held := fmt.Sprintf("holds %d messages", p.Messages)
	if p.Messages < 0 {
		held = "holds an unknown number of messages"
	}
	// Vouched means that the copy was synchronised when the queue went down.
	if p.Vouched {
		return fmt.Sprintf("The copy on %s %s and was synchronised when the queue went down: nothing that was confirmed is lost\n", p.Node, held)
	}
	example := ", such as that of its last master " + p.LastMaster + ","
	if p.LastMaster == p.Node { // once the last master is removed, LastMaster names its successor
		example = ""
	}
	later := "When such a copy is back, check 'rabbitmqctl why', and 'rabbitmqctl salvage' on its node for messages that have not returned."
	// Returns means that the messages which only other copies hold will return to the queue automatically.
	if p.Returns {
		later = "They return by themselves when such a copy is back, and are lost if no such copy comes back."
	}
	return fmt.Sprintf("The copy on %s %s and was NOT synchronised when the queue went down.\n"+
		"Messages that only other copies hold%s will be missing from the queue.\n%s\n", p.Node, held, example, later)
}

// noQueue rewords a "not found" error so that it names the queue and its vhost.
func noQueue(c *call, err error) error {
	if admin.CodeOf(err) == admin.CodeNotFound {
		return errorf(exitUnavailable, "no queue '%s' in vhost '%s'", c.args[0], c.vhost)
	}
	return err
}

func rebalanceCommand() command {
	supported := func(kind string) bool {
		return kind == "all" || kind == "classic" || kind == "quorum" || kind == "stream"
	}
	return command{
		name: "rebalance", tools: []string{toolQueues}, group: "Queues",
		summary: "Spreads the masters of mirrored queues evenly over the running nodes, without loss",
		usage:   "< all | classic | quorum | stream > [--vhost-pattern <pattern>] [--queue-pattern <pattern>]",
		details: []string{
			"<type>", "which queues: all, classic, quorum or stream",
			"--queue-pattern <pattern>", "only queues whose names match",
			"--vhost-pattern <pattern>", "only virtual hosts whose names match",
		},
		guides:  []string{"quorum-queues"},
		flags:   []flag{{"queue-pattern", 0, flagText}, {"vhost-pattern", 0, flagText}},
		least:   1,
		most:    1,
		running: true,
		banner: func(c *call) []string {
			if !supported(c.args[0]) {
				return nil
			}
			if c.args[0] == "stream" {
				return []string{"Re-balancing leaders of streams..."}
			}
			return []string{fmt.Sprintf("Re-balancing leaders of %s queues...", c.args[0])}
		},
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			if !supported(c.args[0]) {
				return errorf(exitUnavailable, "type %s is not supported. Try one of all, classic, quorum, stream.", c.args[0])
			}
			return rebalance(ctx, c, node)
		}),
	}
}

// warnOfUnmovedMasters says why masters have not moved. The command succeeds all the same, as RabbitMQ's does.
func (c *call) warnOfUnmovedMasters(counts []admin.NodeMasters) {
	for _, n := range counts {
		if n.Stayed != "" {
			c.warn(n.Stayed)
		}
	}
}

// rebalance spreads the masters and prints their number per node. As in RabbitMQ, the result is a table with borders even under -q and -s.
func rebalance(ctx context.Context, c *call, node Client) error {
	counts, err := admin.Rebalance.All(ctx, node, admin.RebalanceRequest{
		VHostPattern: c.text["vhost-pattern"], QueuePattern: c.text["queue-pattern"], Type: c.args[0],
	})
	if err != nil {
		return err
	}
	c.warnOfUnmovedMasters(counts)
	columns := []string{"Node name", "Number of quorum queues", "Number of replicated classic queues"}
	if c.args[0] == "stream" {
		columns[1] = "Number of streams"
	}
	if c.format == format.FormatJSON {
		return c.printJSON(mastersDocument(c.node, counts, columns[1]))
	}
	if len(counts) == 0 {
		rows := c.borderedRows([]string{"Output"})
		if err := rows.Row([]any{"[]"}); err != nil {
			return err
		}
		return rows.Close()
	}
	rows := c.borderedRows(columns)
	for _, n := range counts {
		if err := rows.Row([]any{n.Node, n.Quorum, n.Masters - n.Quorum}); err != nil {
			return err
		}
	}
	return rows.Close()
}

// mastersDocument returns the number of masters per node as JSON. group is the label for the queues that are not classic.
func mastersDocument(node string, counts []admin.NodeMasters, group string) fields {
	value := listOf(counts, func(n admin.NodeMasters) []any {
		return []any{[]any{"Node name", n.Node}, []any{group, n.Quorum}, []any{"Number of replicated classic queues", n.Masters - n.Quorum}}
	})
	return fields{"node": node, "result": "ok", "value": value}
}
