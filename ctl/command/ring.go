package command

import (
	"context"
	"fmt"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/admin/format"
	"warren/ctl/monitor/why"
)

// This file has the commands "ring" and "why", which RabbitMQ lacks. They draw and explain a queue's ring: its master and mirrors, each of
// which passes the replicated operations on to the next.

func ringCommands() []command {
	return []command{
		ringCommand("ring", "Draws a queue's ring: each member's state, and how far it is behind", ringText),
		ringCommand("why", "Explains why a queue grows, why its mirrors are where they are, and who would be promoted next", whyText),
	}
}

func ringCommand(name, summary string, text func(queue admin.ObjectName, r admin.RingInfo) string) command {
	return command{
		name: name, tools: []string{toolCtl, toolQueues}, group: "Replication", summary: summary, usage: "[--vhost <vhost>] <queue>",
		details: []string{"<queue>", "name of the queue"}, least: 1, most: 1, running: true,
		check: checkDocumentFormat,
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			queue := admin.ObjectName{VHost: c.vhost, Name: c.args[0]}
			r, err := admin.Ring.Ask(ctx, node, queue)
			if err != nil {
				return noQueue(c, err)
			}
			if c.format == format.FormatJSON {
				return c.printJSON(r)
			}
			print(c.env.Stdout, text(queue, r))
			return nil
		}),
	}
}

// lagText describes how far a member is behind the member that has received the most operations.
func lagText(r admin.RingInfo, m admin.RingMember) string {
	if !m.Answered {
		return "no answer"
	}
	var most uint64
	for _, o := range r.Members {
		most = max(most, o.Received)
	}
	if m.Received == most && m.Persisted == most {
		return "not behind"
	}
	return fmt.Sprintf("%d operations behind, %d of its own not yet safe", most-m.Received, m.Received-min(m.Persisted, m.Received))
}

// windowText describes, after a comma, how full a member's flow-control window is. It returns "" if the window is empty or unknown.
func windowText(m admin.RingMember) string {
	if !m.Answered || m.WindowLimit <= 0 || m.Window <= 0 {
		return ""
	}
	return fmt.Sprintf(", window %d%% full (%d of %d bytes)", min(100, 100*m.Window/m.WindowLimit), m.Window, m.WindowLimit)
}

// specialRoleText describes, after a comma, a member with a special role: a temporary stand-in for a mirror that is away, or a holder of confirmed
// messages that the queue may lack. It returns "" for other members.
func specialRoleText(m admin.RingMember) string {
	switch {
	case m.Holder:
		return ", holder of messages that the queue may lack"
	case m.Temporary:
		return ", temporary stand-in"
	}
	return ""
}

// ringText returns the output of "ring": a drawing of the members that are up, followed by a list of the others.
func ringText(queue admin.ObjectName, r admin.RingInfo) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s: %s, epoch %d, view %d\n\n", format.Escape(queue.Name), r.Status, r.Epoch, r.View)
	var inside, outside []admin.RingMember
	for _, m := range r.Members {
		if m.State == "up" {
			inside = append(inside, m)
		} else {
			outside = append(outside, m)
		}
	}
	for i, m := range inside {
		role := "mirror" + specialRoleText(m)
		if m.Node == r.Master && r.Status == "running" {
			role = "master"
		}
		synchronised := "synchronised"
		if !m.Synchronised {
			synchronised = "NOT synchronised" + why.FormatMissing(m, ", lacks %s messages")
			if why.IsBeingCompared(m) {
				synchronised = "NOT synchronised, being compared with the master"
			}
		}
		edge := " |  "
		if i == 0 {
			edge = " +->"
		}
		fmt.Fprintf(&b, "%s %s  %s, %s, %s%s\n", edge, m.Node, role, synchronised, lagText(r, m), windowText(m))
		if i < len(inside)-1 {
			b.WriteString(" |      v\n")
		}
	}
	if len(inside) > 1 {
		b.WriteString(" +------+\n")
	}
	for _, m := range outside {
		fmt.Fprintf(&b, "  ... %s  %s (node %s)%s\n", m.Node, m.State, m.NodeStatus, specialRoleText(m))
	}
	return b.String()
}

// whyText returns the output of "why", with one fact per line.
func whyText(queue admin.ObjectName, r admin.RingInfo) string {
	var b strings.Builder
	for _, reason := range why.Explain(queue, r) {
		if reason.Node != "" {
			b.WriteString("- ")
		}
		b.WriteString(format.Escape(reason.Text) + "\n")
	}
	for _, f := range r.Findings {
		fmt.Fprintf(&b, "%s: %s (%s)\n", strings.ToUpper(f.Severity), format.Escape(f.Label), format.Escape(f.Kind))
	}
	for _, trouble := range r.Problems {
		b.WriteString(format.Escape(trouble.Text) + "\n")
	}
	if r.Backlog != nil {
		b.WriteString(format.Escape(r.Backlog.Text) + "\n")
		if r.Backlog.Park != "" {
			b.WriteString("To move that message to a queue of its own:\n  " + format.Escape(r.Backlog.Park) + "\n")
		}
	}
	return b.String()
}
