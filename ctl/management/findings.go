package management

import (
	"warren/ctl/admin"
	"warren/dataplane/broker/auth/rights"
)

// listFindings handles GET /api/findings, which returns the diagnosis of "warren doctor". A user without the tag monitoring gets only the
// findings about nodes, and about queues in virtual hosts that the user may see.
func (r *request) listFindings() (any, error) {
	var scope admin.Scope
	if !r.principal.Has(rights.Monitoring) {
		if err := r.loadVisibleVHosts(); err != nil {
			return nil, err
		}
		scope = admin.Scope{Limited: true, VHosts: r.vhosts()}
	}
	return admin.Examine.Ask(r.Context(), r.node(), scope)
}

// severity orders queues by their worst marks.
type severity int

const (
	severityNone severity = iota
	severityNeutral
	severityUnknown // the queue could not be examined
	severityAttention
	severityBroken
)

var severityOfMark = map[string]severity{admin.MarkNeutral: severityNeutral, admin.MarkAttention: severityAttention, admin.MarkBroken: severityBroken}

// addFindings sets each queue's Findings to the problems that "warren doctor" reports for it, and its Severity to the worst of them.
func (r *request) addFindings(all []*queue) error {
	names := make([]admin.QueueName, len(all))
	byName := make(map[admin.QueueName]*queue, len(all))
	for i, q := range all {
		names[i] = admin.QueueName{VHost: q.VHost, Name: q.Name}
		byName[names[i]], q.Severity = q, severityUnknown
	}
	return allowPartial(admin.ExamineQueues.Each(r.Context(), r.node(), names, func(d admin.QueueDiagnosis) error {
		q := byName[d.Queue]
		q.Findings, q.Severity = append([]admin.QueueFinding{}, d.Findings...), severityNone
		for _, f := range d.Findings {
			q.Severity = max(q.Severity, severityOfMark[f.Mark])
		}
		return nil
	}))
}
