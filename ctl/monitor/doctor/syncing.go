package doctor

import (
	"fmt"
	"time"

	"warren/ctl/admin"
)

// checkStalledSyncs finds the synchronisations that make no progress.
func (e *examination) checkStalledSyncs() {
	var stalled subjects
	for _, q := range e.Outlook.Queues {
		if s := e.Figures[q.ID].SyncStall; s != nil {
			detail := fmt.Sprintf("to %s, for %s: %s", s.Node, admin.FormatDuration(time.Duration(s.Seconds)*time.Second), s.Cause)
			stalled.add(q.Vhost, q.Name, detail)
		}
	}
	e.addAbout(stalled, "synchronisation makes no progress", "synchronisations make no progress", admin.Finding{
		Kind: "sync_stalled", Severity: admin.SeverityWarning,
		Cause: "The mirror stays incomplete, and under ha-sync-strategy blocking the queue's clients wait. Each queue is listed with its cause.",
		Remedy: "Fix the findings about the two nodes, or raise the limit that is named. If a mirror's disk has no room, free space there, " +
			"or take the mirror off that node with a policy of ha-mode nodes, or for a quorum queue with 'rabbitmq-queues delete_member'. " +
			"'rabbitmqctl cancel_sync_queue' ends a synchronisation.",
	}, e.whyCommand)
}
