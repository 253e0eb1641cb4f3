package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/monitor/redact"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/bridge/federation"
	"warren/dataplane/broker/bridge/shovel"
	"warren/metadata/base/bounds"
)

// sanitiseError removes secrets from the error text of a shovel or federation link, and shortens it. The text may quote anything that another
// broker has sent.
func sanitiseError(text string) string { return bounds.Clip(redact.Text(text), 2*bounds.Name) }

// ShovelFailure says why a shovel moves no messages. It is empty if nothing is wrong.
func ShovelFailure(s info.Shovel) string {
	if s.Reason == "" && (s.State == "running" || s.State == "starting") {
		return ""
	}
	return sanitiseError(cmp.Or(s.Reason, s.State))
}

// LinkFailure is ShovelFailure for a federation link.
func LinkFailure(l info.FederationLink) string { return sanitiseError(l.Error) }

// checkShovels reports the shovels that fail, and those that are defined but run on no node that answers.
func (e *examination) checkShovels() {
	var failing subjects
	runner := e.Cluster.Node // the suggested command asks the node of the first failing shovel
	unseen := slices.Clone(e.Shovels)
	for _, n := range e.Cluster.Nodes {
		for _, s := range e.Reports[n.Name].Shovels {
			unseen = slices.DeleteFunc(unseen, func(d admin.QueueName) bool { return d.VHost == s.VHost && d.Name == s.Name })
			if ShovelFailure(s) == "" {
				continue
			}
			if failing.count == 0 {
				runner = n.Name
			}
			failing.add(s.VHost, s.Name, ShovelFailure(s))
		}
	}
	if !e.Cluster.Knowledge.Stale {
		for _, s := range unseen {
			failing.add(s.VHost, s.Name, "no node that answers runs it")
		}
	}
	e.addAbout(failing, "shovel moves no messages", "shovels move no messages", admin.Finding{
		Kind: "shovels_failing", Severity: admin.SeverityWarning,
		Cause: "The source or the destination cannot be reached, is gone, refuses the shovel or its messages, or blocks it. " +
			"If the destination cannot route some messages, only those wait. " +
			"Or the shovel is held back, because nodes have died while they ran it, or because a restore has held it.",
		Remedy: "Fix what the error names; the shovel then goes on by itself, or after 'rabbitmqctl restart_shovel'. " +
			"One that a restore has held starts with 'rabbitmqctl start_held'.",
	}, func(admin.Subject) string { return Command("rabbitmqctl", runner, "shovel_status") })
}

// links reports the federation links that fail.
func (e *examination) links() {
	var failing subjects
	runner := ""
	for _, n := range e.Cluster.Nodes {
		for _, l := range e.Reports[n.Name].Links {
			if LinkFailure(l) != "" {
				runner = cmp.Or(runner, n.Name)
				failing.add(l.VHost, cmp.Or(l.Queue, l.Exchange), sanitiseError("upstream "+l.Upstream+": "+l.Error))
			}
		}
	}
	e.addAbout(failing, "federation link fails", "federation links fail", admin.Finding{
		Kind: "links_failing", Severity: admin.SeverityWarning,
		Cause:  "The upstream cannot be reached or refuses the link, or a queue here refuses its messages.",
		Remedy: "Fix what the error names; the link then goes on by itself.",
	}, func(admin.Subject) string { return Command("rabbitmqctl", runner, "federation_status") })
}

// checkLinkQueues finds the internal queues of shovels and federation links that have messages but no consumer. A shovel or link that reads
// from an exchange collects the messages in such a queue, which keeps growing while the reader is away. The reader may run in another
// cluster, so no other check would notice its absence.
func (e *examination) checkLinkQueues() {
	var unread subjects
	for _, q := range e.Outlook.Queues {
		ofLink := strings.HasPrefix(q.Name, federation.BufferPrefix) || strings.HasPrefix(q.Name, shovel.BufferPrefix)
		if f := e.Figures[q.ID]; ofLink && strings.Contains(q.Name, " -> ") && f.Messages > 0 && f.Consumers == 0 {
			unread.add(q.Vhost, q.Name, fmt.Sprintf("%d messages", f.Messages))
		}
	}
	e.addAbout(unread, "queue of a shovel or link has messages and no consumer",
		"queues of shovels or links have messages and no consumer", admin.Finding{
			Kind: "link_queues_unread", Severity: admin.SeverityWarning,
			Cause:  "The shovel or link is not connected, or uses another queue now. A shovel's queue expires, by default after 30 days.",
			Remedy: "Look at it in the cluster that the queue's name gives. If it runs, empty this queue with a shovel and delete it.",
		}, func(s admin.Subject) string {
			return Command("rabbitmqctl", e.Cluster.Node, "list_queues", "-p", s.VHost, "name", "messages", "consumers")
		})
}

// checkKeyFiles reports the nodes on which a user with the tag policymaker can define a shovel or federation link that logs in with somebody
// else's TLS key file.
func (e *examination) checkKeyFiles() {
	var open []string
	for _, n := range e.Cluster.Nodes {
		if r, answered := e.Reports[n.Name]; answered && !r.Status.GuardsKeyFiles {
			open = append(open, n.Name)
		}
	}
	if len(open) == 0 || len(e.Policymakers) == 0 {
		return
	}
	e.add(admin.Finding{
		Kind: "key_files", Severity: admin.SeverityNote, Summary: "A policymaker can use the nodes' key files",
		Cause: fmt.Sprintf("User '%s' is no administrator, but may define a shovel that logs in with any key that a node can read.",
			e.Policymakers[0]),
		Remedy:  "Set warren.key_files = administrator on " + strings.Join(open, ", ") + ", and restart one node at a time.",
		Command: e.ctl("list_users"),
	})
}
