package management

import (
	"context"
	"slices"
	"strings"
	"time"

	"warren/ctl/admin"
	"warren/ctl/admin/history"
	"warren/ctl/monitor/historystore"
	"warren/dataplane/base/info"
)

const (
	defaultEventLimit = 100
	mostEvents        = 1000
)

// event is one entry of the cluster's history, such as a node's failure or a promotion, as GET /api/events returns it.
type event struct {
	Time  string       `json:"time"` // RFC 3339
	Kind  history.Kind `json:"kind"`
	VHost string       `json:"vhost"`
	Queue string       `json:"queue"`
	Node  string       `json:"node"`
	Text  string       `json:"text"`
}

func eventTime(millis int64) string {
	return time.UnixMilli(millis).UTC().Format("2006-01-02T15:04:05.000Z07:00")
}

func describeEvents(all []history.Event) []event {
	out := make([]event, len(all))
	for i, e := range all {
		out[i] = event{eventTime(e.Time), e.Kind, e.VHost, e.Queue, e.Node, e.Text}
	}
	return out
}

// listEvents handles GET /api/events.
func (r *request) listEvents() (any, error) {
	q, err := r.eventQuery()
	if err != nil {
		return nil, err
	}
	// Users with the tag monitoring also see the events of deleted virtual hosts, which say who has deleted how many messages.
	if vhost := r.URL.Query().Get("vhost"); has(r.user.Tags, monitoring) && r.URL.Query().Get("warren_vhost") == "" {
		q.VHosts, q.Everywhere = []string{vhost}, vhost == ""
	}
	all, err := r.events(q)
	return list[event]{all: describeEvents(all)}, err
}

// events merges the histories of all running nodes. Users without the tag monitoring may not see the status of shovels and federation
// links, so their failures (history.Bridge) are left out too. Neither do they see the changes outside virtual hosts, which are about users.
func (r *request) events(q history.Query) ([]history.Event, error) {
	if !has(r.user.Tags, monitoring) {
		if len(q.Kinds) == 0 {
			q.Kinds = history.Kinds()
		}
		q.Kinds = slices.DeleteFunc(q.Kinds, func(k history.Kind) bool { return k == history.Bridge })
		if len(q.Kinds) == 0 {
			return nil, nil
		}
	}
	cluster, err := admin.ClusterStatus.Ask(r.Context(), r.node(), admin.None{})
	if err != nil {
		return nil, err
	}
	deleted, err := r.vhostDeletions()
	if err != nil {
		return nil, err
	}
	own, err := admin.History.All(r.Context(), r.node(), q) // a paused node also has its own events
	all := [][]history.Event{own}
	others := slices.DeleteFunc(cluster.Nodes, func(n info.Node) bool { return n.Name == cluster.Node })
	for _, some := range askRunning(r.Context(), r.api, others, func(ctx context.Context, n admin.Node) ([]history.Event, error) {
		return admin.History.All(ctx, n, q)
	}) {
		all = append(all, some)
	}
	hidden := func(e history.Event) bool {
		if e.VHost == "" {
			return e.Kind == history.Change && !has(r.user.Tags, monitoring)
		}
		// An event from before the last deletion of its virtual host belongs to an earlier virtual host of that name.
		return e.Time <= deleted[e.VHost]
	}
	return slices.DeleteFunc(history.Merge(q.Limit, all...), hidden), err
}

// vhostDeletions returns when each visible virtual host was last deleted. Older data belong to an earlier virtual host of the same name,
// and must be hidden. It returns nil for users with the tag monitoring, who may see everything.
func (r *request) vhostDeletions() (map[string]int64, error) {
	if has(r.user.Tags, monitoring) {
		return nil, nil
	}
	if err := r.loadVisibleVHosts(); err != nil {
		return nil, err
	}
	q := history.Query{VHosts: r.vhosts(), Kinds: []history.Kind{history.VHostDeleted}, Limit: historystore.MaxEvents}
	all, err := admin.History.All(r.Context(), r.node(), q)
	times := map[string]int64{}
	for _, e := range all {
		if e.Kind == history.VHostDeleted {
			times[e.VHost] = max(times[e.VHost], e.Time)
		}
	}
	return times, err
}

// eventQuery parses ?since=, ?until=, ?limit=, ?vhost=, ?queue= and ?kind= into a query that is limited to the visible virtual hosts.
func (r *request) eventQuery() (q history.Query, err error) {
	if err := r.loadVisibleVHosts(); err != nil {
		return q, err
	}
	values := r.URL.Query()
	q = history.Query{VHosts: r.vhosts(), Queue: values.Get("queue"), Limit: defaultEventLimit}
	for key, to := range map[string]*int64{"since": &q.Since, "until": &q.Until} {
		text := values.Get(key)
		if text == "" {
			continue
		}
		at, err := time.Parse(time.RFC3339, text)
		if err != nil {
			return q, badRequest("%s must be a time such as 2026-01-31T12:00:00Z, not %q", key, text)
		}
		*to = at.UnixMilli()
	}
	if values.Get("limit") != "" {
		if q.Limit, err = wholeNumber(values.Get("limit"), 1, mostEvents); err != nil {
			return q, badRequest("limit %v", err)
		}
	}
	if vhost := values.Get("vhost"); vhost != "" {
		q.VHosts = slices.DeleteFunc(q.VHosts, func(v string) bool { return v != vhost })
	}
	for name := range strings.SplitSeq(values.Get("kind"), ",") {
		if name == "" {
			continue
		}
		if !slices.Contains(history.Kinds(), history.Kind(name)) {
			return q, badRequest("kind must be one or more of %v, separated by commas, not %q", history.Kinds(), name)
		}
		q.Kinds = append(q.Kinds, history.Kind(name))
	}
	return q, nil
}
