package doctor

import (
	"fmt"

	"warren/ctl/admin"
)

// checkGroups reports the queues whose keys share groups, and the ordered queues that wait for their backlog.
func (e *examination) checkGroups() {
	var sharing, waiting subjects
	for _, q := range e.Outlook.Queues {
		g := e.Figures[q.ID].GroupCounts()
		if g.SharedGroups > 0 {
			sharing.add(q.Vhost, q.Name, fmt.Sprintf("%d of its %d groups are shared", g.SharedGroups, g.Keys))
		}
		if g.BehindLate > 0 {
			waiting.add(q.Vhost, q.Name, fmt.Sprintf("%d ready messages are held back", g.BehindLate))
		}
	}
	e.addAbout(waiting, "ordered queue waits for its backlog", "ordered queues wait for their backlogs", admin.Finding{
		Kind: "groups_await_backlog", Severity: admin.SeverityWarning,
		Cause:  "Older messages may still return from another node, and could have the same keys as the newer ones.",
		Remedy: `Start that node, or forget it if it is gone for good. To go on without order, set "group-mode":"fair".`,
	}, e.whyCommand)
	e.addAbout(sharing, "queue has keys that share groups", "queues have keys that share groups", admin.Finding{
		Kind: "groups_shared", Severity: admin.SeverityNote,
		Cause:  "The memory for keys was used up on the master's node. Keys that share a group keep their order, but wait for each other.",
		Remedy: "The sharing ends when the backlog is worked off. To prevent it, group by something with fewer values, or raise the memory watermark.",
	}, e.whyCommand)
}
