package doctor

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/metadata/state"
)

// checkBacklogs reports the queues whose messages pile up, grouped by cause. These findings are only notes, because the fault lies with the
// applications and the broker is healthy. e.Backlogs has the cause for each queue, from why.Backlog. To settle a message is to acknowledge,
// reject or requeue it.
func (e *examination) checkBacklogs() {
	var stuck, holding, blocked, returning, growing, paused subjects
	byCause := map[string]*subjects{
		admin.BacklogStuck: &stuck, admin.BacklogReturning: &returning, admin.BacklogPaused: &paused,
		admin.BacklogNoConsumer: &growing, admin.BacklogBusy: &growing, admin.BacklogBlocked: &blocked,
	}
	// NeedsAttention means that the backlog has lasted long enough for an operator to look.
	noted := func(q *state.Queue) bool { b := e.Backlogs[q.ID]; return b != nil && (b.NeedsAttention || q.Paused) }
	for _, q := range e.largest(noted, e.bytesOf) {
		b := e.Backlogs[q.ID]
		to := byCause[b.Cause]
		if b.HasRoom { // the stuck consumers could take more, and no message is ready
			to = &holding
		}
		to.add(q.Vhost, q.Name, strings.ToLower(b.Text[:1])+strings.TrimSuffix(b.Text[1:], "."))
	}
	// addAbout words its summary with one or many, and makes its command from the first subject. It adds nothing if there are no subjects.
	const one, many = "queue has a consumer that settles nothing", "queues have consumers that settle nothing"
	listConsumers := func(s admin.Subject) string {
		return e.ctl("list_consumers", "-p", s.VHost, "queue_name", "connection_name", "messages_unacknowledged", "oldest_unacknowledged_age")
	}
	e.addAbout(stuck, one, many, admin.Finding{
		Kind: "consumers_stuck", Severity: admin.SeverityNote,
		Cause:  "A consumer holds messages for far longer than is usual in its queue, and takes no further ones.",
		Remedy: "Find out what that application is doing. If it hangs, close its connection, and its messages go to other consumers.",
	}, listConsumers)
	e.addAbout(holding, one, many, admin.Finding{
		Kind: "consumers_stuck", Severity: admin.SeverityNote, Mark: admin.MarkNeutral,
		Cause:  "A consumer holds messages for far longer than is usual in its queue. It has room for more, and no message is ready.",
		Remedy: "Nothing is to be done if it acknowledges in batches, or holds scheduled tasks. Otherwise find out whether it hangs.",
	}, listConsumers)
	e.addAbout(blocked, "queue has a consumer that may wait to publish", "queues have consumers that may wait to publish", admin.Finding{
		Kind: "consumers_blocked", Severity: admin.SeverityNote,
		Cause:  "An alarm or a quota blocks publishers, so a worker that publishes its results cannot finish a message.",
		Remedy: "End the alarm, or make room in the quota. Restarting the worker helps only if it does not publish.",
	}, e.whyCommand)
	e.addAbout(returning, "queue gets the same messages back", "queues get the same messages back", admin.Finding{
		Kind: "messages_returning", Severity: admin.SeverityNote,
		Cause:  "Consumers fail on some messages, and are given them again.",
		Remedy: "Find out why they fail. The queue should have delayed retries, a delivery limit and a dead letter exchange.",
	}, e.whyCommand)
	e.addAbout(growing, "queue has a backlog that does not shrink", "queues have backlogs that do not shrink", admin.Finding{
		Kind: "queues_growing", Severity: admin.SeverityNote,
		Cause: "There are no consumers, or they are too slow.", Remedy: "Start consumers and give each a prefetch, or delete a queue that nobody needs.",
	}, e.whyCommand)
	e.addAbout(paused, "queue is paused", "queues are paused", admin.Finding{
		Kind: "queues_paused", Severity: admin.SeverityNote,
		Cause: "A paused queue takes publishes, and delivers nothing.", Remedy: "Resume it when its consumers may go on.",
	}, func(s admin.Subject) string { return e.ctlAbout("resume_queue", s) })
}

// checkQuotas reports the virtual hosts that are near or over their max-bytes.
func (e *examination) checkQuotas() {
	for _, vhost := range slices.Sorted(maps.Keys(e.Quotas)) {
		quota := e.Quotas[vhost]
		if !quota.Near || !e.coversVHost(vhost) {
			continue
		}
		f := admin.Finding{
			Kind: "vhost_quota", Severity: admin.SeverityWarning, Summary: fmt.Sprintf("Vhost '%s' is near its quota", vhost),
			Cause:  fmt.Sprintf("Its queues hold %s, and its max-bytes is %s.", formatSize(uint64(quota.Used)), formatSize(uint64(quota.Limit))),
			Remedy: "Consume or purge its largest queues, or raise the limit with set_vhost_limits.",
		}
		if quota.Blocked {
			f.Severity, f.Summary = admin.SeverityCritical, fmt.Sprintf("Vhost '%s' is over its quota: its publishers wait", vhost)
		}
		e.nameLargestQueues(&f, footprintColumn, func(q *state.Queue) bool { return q.Vhost == vhost })
		e.add(f)
	}
}

// footprintColumn is the column of list_queues that shows how much of a quota or a disk a queue uses. Message bodies may be only a small
// part of that.
const footprintColumn = "message_bytes_footprint"

// maxNamedQueues is the largest number of queues that nameLargestQueues names in a finding.
const maxNamedQueues = 3

// nameLargestQueues adds to a finding the names of the largest queues that among selects, and a command that lists the queues of the largest one's
// virtual host. column is the measure of size: "memory" or footprintColumn.
func (e *examination) nameLargestQueues(f *admin.Finding, column string, among func(*state.Queue) bool) {
	of := e.bytesOf
	if column == "memory" {
		of = func(q *state.Queue) uint64 { return e.Figures[q.ID].Memory }
	}
	all := e.largest(func(q *state.Queue) bool { return among(q) && e.Figures[q.ID].Messages > 0 }, of)
	if len(all) == 0 {
		f.Command = e.ctl("list_queues", "name", column, "messages", "consumers")
		return
	}
	var named []string
	streams := false
	for _, q := range all[:min(len(all), maxNamedQueues)] {
		if of(q) >= of(all[0])/10 { // a much smaller queue is not the cause
			named = append(named, fmt.Sprintf("'%s' in vhost '%s' (%s)", q.Name, q.Vhost, formatSize(of(q))))
			streams = streams || q.Type == state.Stream
		}
	}
	if streams && column == footprintColumn {
		f.Remedy += " A stream keeps what was read: shorten its retention with the policy key max-length-bytes or max-age."
	}
	lead := " Of the queues, most is in "
	if e.Limited { // the examination covers only some virtual hosts
		lead = " Of the queues that you may see, most is in "
	}
	f.Cause += lead + strings.Join(named, ", ") + "."
	f.Command = e.ctl("list_queues", "-p", all[0].Vhost, "name", column, "messages", "consumers")
}

func withCopyOn(node string) func(*state.Queue) bool {
	return func(q *state.Queue) bool { _, has := q.Member(node); return has }
}

func (e *examination) bytesOf(q *state.Queue) uint64 { return e.Figures[q.ID].Footprint }

// largest returns the queues that among selects, sorted by the size that of returns, the largest first.
func (e *examination) largest(among func(*state.Queue) bool, of func(*state.Queue) uint64) []*state.Queue {
	all := slices.DeleteFunc(slices.Clone(e.Outlook.Queues), func(q *state.Queue) bool { return !among(q) })
	slices.SortStableFunc(all, func(a, b *state.Queue) int { return cmp.Compare(of(b), of(a)) })
	return all
}

func formatSize(bytes uint64) string {
	if bytes < 1<<20 {
		return fmt.Sprintf("%d bytes", bytes)
	}
	return fmt.Sprintf("%.1f MiB", float64(bytes)/(1<<20))
}
