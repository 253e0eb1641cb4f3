package doctor

import (
	"cmp"
	"slices"

	"warren/ctl/admin"
	"warren/ctl/redact"
	"warren/metadata/bounds"
)

// reasonOf is an error of a shovel or link, which may quote anything that another broker has said.
func reasonOf(text string) string { return bounds.Clip(redact.Text(text), 2*bounds.Name) }

func (e *examination) shovels() {
	var failing subjects
	runner := e.Cluster.Node
	unseen := slices.Clone(e.Shovels)
	for _, n := range e.Cluster.Nodes {
		for _, s := range e.Reports[n.Name].Shovels {
			unseen = slices.DeleteFunc(unseen, func(d admin.QueueName) bool { return d.VHost == s.VHost && d.Name == s.Name })
			if s.State == "running" && s.Reason == "" || s.State == "starting" && s.Reason == "" {
				continue
			}
			if failing.count == 0 {
				runner = n.Name
			}
			failing.add(s.VHost, s.Name, reasonOf(cmp.Or(s.Reason, s.State)))
		}
	}
	if !e.Cluster.Knowledge.Stale {
		for _, s := range unseen {
			failing.add(s.VHost, s.Name, "no node that answers runs it")
		}
	}
	e.addAbout(failing, "shovel moves no messages", "shovels move no messages", admin.Finding{
		Kind: "shovels_failing", Severity: admin.SeverityWarning,
		Cause: "The source or the destination cannot be reached, refuses the shovel, or blocks it.",
		Cure:  "Mend what the error names; the shovel then goes on by itself, or after 'rabbitmqctl restart_shovel'.",
	}, func(admin.Subject) string { return Command("rabbitmqctl", runner, "shovel_status") })
}

func (e *examination) links() {
	var failing subjects
	runner := ""
	for _, n := range e.Cluster.Nodes {
		for _, l := range e.Reports[n.Name].Links {
			if l.Error != "" {
				runner = cmp.Or(runner, n.Name)
				failing.add(l.VHost, cmp.Or(l.Queue, l.Exchange), reasonOf("upstream "+l.Upstream+": "+l.Error))
			}
		}
	}
	e.addAbout(failing, "federation link fails", "federation links fail", admin.Finding{
		Kind: "links_failing", Severity: admin.SeverityWarning,
		Cause: "The upstream cannot be reached, or refuses the link.",
		Cure:  "Mend what the error names; the link then goes on by itself.",
	}, func(admin.Subject) string { return Command("rabbitmqctl", runner, "federation_status") })
}
