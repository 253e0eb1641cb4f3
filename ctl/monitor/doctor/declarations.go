package doctor

import (
	"fmt"

	"warren/ctl/admin"
	"warren/ctl/monitor/why"
)

// refusedDeclarations finds the clients that declare an existing queue differently, and are refused again and again.
func (e *examination) refusedDeclarations() {
	var queues subjects
	var command string
	for _, r := range why.RefusedDeclarations(e.Reports) {
		if !e.coversVHost(r.VHost) {
			continue
		}
		if queues.count == 0 {
			command = e.ctl("why", "-p", r.VHost, r.Queue)
			if r.Options != nil {
				command = e.ctl(append([]string{"alter_queue", "-p", r.VHost, r.Queue, "--dry-run"}, r.Options...)...)
			}
		}
		client := "client '" + r.Client + "'"
		if e.Limited { // the user may not see other users' connections
			client = "a client"
		}
		queues.add(r.VHost, r.Queue, fmt.Sprintf("%s was refused %d times: %s", client, r.Count, r.Difference))
	}
	e.addAbout(queues, "client cannot declare its queue", "clients cannot declare their queues", admin.Finding{
		Kind: "declarations_refused", Severity: admin.SeverityWarning,
		Cause: "The queue exists with other arguments, so each declaration closes the client's channel with PRECONDITION_FAILED.",
		Remedy: "Correct the client. If the client is right and the difference can be altered, alter_queue makes the queue admit both " +
			"declarations.",
	}, func(admin.Subject) string { return command })
}
