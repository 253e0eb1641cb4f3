package management

import (
	"slices"

	"warren/ctl/admin/history"
	"warren/ctl/monitor/historystore"
)

// maxIncidentEvents limits the events that a response lists for one incident.
const maxIncidentEvents = 100

// incident is a group of events of the cluster's history that have a common cause, such as a node's failure.
type incident struct {
	Time     string           `json:"time"`
	Ended    *string          `json:"ended"`
	Kind     history.Kind     `json:"kind"`
	Node     string           `json:"node"`
	Severity history.Severity `json:"severity"`
	Text     string           `json:"text"`
	Events   []event          `json:"events"` // oldest first
	Omitted  int              `json:"events_omitted"`
}

// listIncidents handles GET /api/incidents. It groups all events before it applies the query's filters, because filtering first could cut
// an incident in two and misreport it.
func (r *request) listIncidents() (any, error) {
	if err := r.loadMonitoredVHosts(); err != nil {
		return nil, err
	}
	q, err := r.eventQuery()
	if err != nil {
		return nil, err
	}
	values, group := r.URL.Query(), history.PartialIncidents
	// Only a monitoring user who selects no virtual host gets the whole history. Otherwise the grouping must allow for missing events.
	whole := has(r.user.Tags, monitoring) && values.Get("vhost") == "" && values.Get("warren_vhost") == ""
	if whole {
		group = history.Incidents
	}
	events, err := r.events(history.Query{VHosts: q.VHosts, Everywhere: whole, Limit: 2 * historystore.MaxEvents})
	out := []incident{}
	for _, i := range group(events) {
		concerns := func(e history.Event) bool {
			return (len(q.Kinds) == 0 || slices.Contains(q.Kinds, e.Kind)) && (q.Queue == "" || q.Queue == e.Queue)
		}
		if len(out) < q.Limit && i.Time >= q.Since && (q.Until == 0 || i.Time < q.Until) && slices.ContainsFunc(i.Events, concerns) {
			out = append(out, describeIncident(i))
		}
	}
	return list[incident]{all: out}, err
}

func describeIncident(i history.Incident) incident {
	out := incident{Time: eventTime(i.Time), Kind: i.Kind, Node: i.Node, Severity: i.Severity, Text: i.Text}
	if i.Ended != 0 {
		out.Ended = new(eventTime(i.Ended))
	}
	shown := i.Details(maxIncidentEvents)
	out.Events, out.Omitted = describeEvents(shown), len(i.Events)-len(shown)
	return out
}
