package doctor

import (
	"cmp"
	"slices"

	"warren/ctl/admin"
	"warren/ctl/monitor/why"
)

// marking is how the findings of one kind mark the queues that they are about.
type marking struct{ mark, label string }

// markings has the kinds of findings that mark queues. The others are not about single queues, or are about what an
// operator has chosen, as with a queue that no policy mirrors.
var markings = map[string]marking{
	"queues_down":           {admin.MarkBroken, "down"},
	"queues_not_confirming": {admin.MarkBroken, "no confirms"},
	"messages_lost":         {admin.MarkBroken, "lacks messages"},
	"consumers_failing":     {admin.MarkBroken, "work is rejected"},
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
	"queues_growing":         {admin.MarkAttention, "backlog"},
	"queues_paused":          {admin.MarkAttention, "paused"},

	// These go by their severities.
	"messages_in_doubt": {label: "messages in doubt"},
	"link_slow":         {label: "slow link"},
	"confirms_slow":     {label: "slow confirms"},
}

// marks are in the order of severities.
var marks = []string{admin.MarkBroken, admin.MarkAttention, admin.MarkNeutral}

// markOf is the finding's own mark, or else that of its kind, or else that of its severity.
func markOf(f admin.Finding) string {
	return cmp.Or(f.Mark, markings[f.Kind].mark, marks[max(slices.Index(severities, f.Severity), 0)])
}

// ExamineQueues says which of the findings of Examine mark each queue of the facts, in their order. It needs only the
// facts about those queues, and of the nodes' reports the status, the vitals and the quarantine.
func ExamineQueues(f Facts) []admin.QueueDiagnosis {
	all := make([]admin.QueueDiagnosis, 0, len(f.Outlook.Queues))
	for queues := range slices.Chunk(f.Outlook.Queues, namedSubjects) { // so that each finding names all of its subjects
		e := &examination{Facts: f, vitals: why.VitalsOf(f.Reports)}
		e.Outlook.Queues = queues
		e.eachQueue()
		found := byQueue(Conclude("", "", e.found).Findings)
		for _, q := range queues {
			name := admin.QueueName{VHost: q.Vhost, Name: q.Name}
			all = append(all, admin.QueueDiagnosis{Queue: name, Findings: found[name]})
		}
	}
	return all
}

// byQueue hands the findings that mark queues out to their subjects, the reddest first.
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
