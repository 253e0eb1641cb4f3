package doctor

import (
	"cmp"
	"slices"

	"warren/ctl/admin"
	"warren/ctl/monitor/why"
)

// This file turns findings into the badges that the console's list of queues shows beside each queue.

// marking is the badge that a kind of finding puts on each queue concerned in a listing: a mark (broken, attention or neutral) and a short
// label.
type marking struct{ mark, label string }

// markings holds the marking of each kind of finding that marks queues. The other kinds are not about single queues, or are about an
// operator's choice, such as a queue that no policy mirrors.
var markings = map[string]marking{
	"queues_down":           {admin.MarkBroken, "down"},
	"queues_not_confirming": {admin.MarkBroken, "no confirms"},
	"messages_lost":         {admin.MarkBroken, "lacks messages"},
	"consumers_failing":     {admin.MarkBroken, "work fails"},
	"dead_letters_dropped":  {admin.MarkBroken, "drops dead letters"},
	"queues_one_disk":       {admin.MarkBroken, "one copy left"},

	"processor_throttled":    {admin.MarkAttention, "slow processor"},
	"disk_slow":              {admin.MarkAttention, "slow disk"},
	"queues_unknown":         {admin.MarkAttention, "unknown"},
	"sync_stalled":           {admin.MarkAttention, "sync stalled"},
	"queues_short_of_copies": {admin.MarkAttention, "lacks a copy"},
	"dead_letters_stuck":     {admin.MarkAttention, "dead letters wait"},
	"link_queues_unread":     {admin.MarkAttention, "link is away"},
	"consumers_stuck":        {admin.MarkAttention, "nothing settled"},
	"consumers_blocked":      {admin.MarkAttention, "consumer blocked"},
	"messages_returning":     {admin.MarkAttention, "messages return"},
	"messages_expiring":      {admin.MarkAttention, "expires unread"},
	"messages_pushed_out":    {admin.MarkAttention, "drops unread"},
	"queues_growing":         {admin.MarkAttention, "backlog"},
	"groups_await_backlog":   {admin.MarkAttention, "waits for backlog"},
	"groups_shared":          {admin.MarkAttention, "keys share groups"},
	"queues_paused":          {admin.MarkAttention, "paused"},

	// The mark of these kinds follows from the finding's severity.
	"messages_in_doubt": {label: "messages in doubt"},
	"link_slow":         {label: "slow link"},
	"confirms_slow":     {label: "slow confirms"},
}

// marks holds the default mark for each entry of severities, the worst first.
var marks = []string{admin.MarkBroken, admin.MarkAttention, admin.MarkNeutral}

// markOf is the finding's own mark, or else that of its kind, or else that of its severity.
func markOf(f admin.Finding) string {
	return cmp.Or(f.Mark, markings[f.Kind].mark, marks[max(slices.Index(severities, f.Severity), 0)])
}

// ExamineQueues returns, for each queue in f.Outlook and in that order, the findings of Examine that mark it. It needs only the facts about
// those queues, and the status, vitals and quarantine in the nodes' reports.
func ExamineQueues(f Facts) []admin.QueueDiagnosis {
	all := make([]admin.QueueDiagnosis, 0, len(f.Outlook.Queues))
	for queues := range slices.Chunk(f.Outlook.Queues, namedSubjects) { // so that each finding names all of its subjects
		e := &examination{Facts: f, vitals: why.VitalsOf(f.Reports)}
		e.Outlook.Queues = queues
		e.checkEachQueue()
		found := byQueue(Summarise("", "", e.found).Findings)
		for _, q := range queues {
			name := admin.QueueName{VHost: q.Vhost, Name: q.Name}
			all = append(all, admin.QueueDiagnosis{Queue: name, Findings: found[name]})
		}
	}
	return all
}

// byQueue groups the findings that mark queues by queue, the worst mark first.
func byQueue(findings []admin.Finding) map[admin.QueueName][]admin.QueueFinding {
	slices.SortStableFunc(findings, func(a, b admin.Finding) int { return slices.Index(marks, a.Mark) - slices.Index(marks, b.Mark) })
	found := map[admin.QueueName][]admin.QueueFinding{}
	for _, f := range findings {
		m, marksQueues := markings[f.Kind]
		if !marksQueues {
			continue
		}
		for _, s := range f.Subjects {
			name := admin.QueueName{VHost: s.VHost, Name: s.Name}
			found[name] = append(found[name], admin.QueueFinding{Kind: f.Kind, Severity: f.Severity, Mark: f.Mark, Label: m.label, Detail: s.Detail})
		}
	}
	return found
}
