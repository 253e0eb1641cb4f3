package doctor

import (
	"fmt"

	"warren/ctl/admin"
	"warren/dataplane/info"
)

// KeptLetters counts the dead letters that stay in a queue until their targets have confirmed them.
func KeptLetters(f info.Figures) uint64 {
	return min(f.MessagesDLX, f.Messages-min(f.Messages, f.MessagesReady+f.MessagesUnacknowledged))
}

// deadLetters finds the queues that have kept dead letters over two measurements, and passed none on in between.
func (e *examination) deadLetters() {
	var stuck subjects
	for _, q := range e.Outlook.Queues {
		before, now := e.Earlier[q.ID], e.Figures[q.ID]
		if KeptLetters(before) == 0 || now.Discarded.DeadLettered < before.Discarded.DeadLettered { // the latter: a new master
			continue
		}
		if died := now.Discarded.DeadLettered - before.Discarded.DeadLettered; KeptLetters(now) >= KeptLetters(before)+died {
			stuck.add(q.Vhost, q.Name, fmt.Sprintf("%d dead letters", KeptLetters(now)))
		}
	}
	e.addAbout(stuck, "queue cannot pass its dead letters on", "queues cannot pass their dead letters on", admin.Finding{
		Kind: "dead_letters_stuck", Severity: admin.SeverityWarning,
		Cause: "With at-least-once dead-lettering they wait for a target, and count towards the length limit at which publishes are refused.",
		Cure:  "Declare the dead letter exchange and bind a queue to it, or make room in that queue.",
	}, e.explain)
}
