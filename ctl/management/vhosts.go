package management

import (
	"maps"
	"net/http"
	"slices"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

// vhost is a virtual host as the API returns it.
type vhost struct {
	info.VHost
	Metadata     vhostMetadata     `json:"metadata"`
	ClusterState map[string]string `json:"cluster_state"`
	queueTotals
	MessageStats *info.Messages `json:"message_stats,omitempty"`
	MessageBytes uint64         `json:"message_bytes"`
	// UnknownQueues is how many queues the totals lack, since their masters did not answer.
	UnknownQueues int `json:"warren_unknown_queues"`
	// Traffic of the connections that are currently open.
	Received        uint64  `json:"recv_oct"`
	ReceivedDetails details `json:"recv_oct_details"`
	Sent            uint64  `json:"send_oct"`
	SentDetails     details `json:"send_oct_details"`
}

type vhostMetadata struct {
	Description string    `json:"description"`
	Tags        info.Tags `json:"tags"`
	Protected   bool      `json:"protected_from_deletion,omitempty"`
	// DefaultQueueType is left out unless the virtual host has one.
	DefaultQueueType string `json:"default_queue_type,omitempty"`
}

func describeVHost(v info.VHost) vhost {
	out := vhost{
		VHost: v, Metadata: vhostMetadata{Description: v.Description, Tags: v.Tags, Protected: v.Protected},
		ClusterState: map[string]string{},
	}
	if v.DefaultQueueType != "undefined" {
		out.Metadata.DefaultQueueType = v.DefaultQueueType
	}
	for _, s := range v.ClusterState {
		out.ClusterState[s.Node] = s.Text
	}
	return out
}

// totals fills in the message counts and the traffic of virtual hosts.
func (r *request) totals(all []vhost) error {
	traffic, err := r.traffic(false) // by virtual host, not by exchange
	if err != nil {
		return err
	}
	at := make(map[string]*vhost, len(all))
	for i := range all {
		at[all[i].Name] = &all[i]
	}
	if err := allowPartial(admin.ListConnections.Each(r.Context(), r.node(), admin.None{}, func(c info.Connection) error {
		if v, about := at[c.VHost], describeConnection(c); v != nil {
			v.Received, v.Sent = v.Received+c.Received, v.Sent+c.Sent
			v.ReceivedDetails.Rate += about.ReceivedDetails.Rate
			v.SentDetails.Rate += about.SentDetails.Rate
		}
		return nil
	})); err != nil {
		return err
	}
	for i := range all {
		all[i].MessageStats = traffic[[2]string{all[i].Name}]
	}
	// The true asks for the queues' statistics. A queue whose master does not answer has none, and is not Known.
	return r.eachQueue(r.Context(), slices.Collect(maps.Keys(at)), true, func(q info.Queue) error {
		at[q.VHost].count(q)
		at[q.VHost].MessageBytes += q.MessageBytes
		if !q.Known {
			at[q.VHost].UnknownQueues++
		}
		return nil
	})
}

// listVHosts lists the virtual hosts that the user may see. The totals are expensive, so they are filled in only where they are needed;
// known names the fields that are set without them.
func (r *request) listVHosts() (any, error) {
	if err := r.loadMonitoredVHosts(); err != nil {
		return nil, err
	}
	vhosts, err := admin.ListVHosts.All(r.Context(), r.node(), admin.ObjectName{})
	var all []vhost
	for _, v := range vhosts {
		if r.canSeeVHost(v.Name) {
			all = append(all, describeVHost(v))
		}
	}
	return list[vhost]{
		all: all, name: func(v *vhost) string { return v.Name }, complete: r.totals,
		known: []string{"name", "description", "tags", "metadata", "default_queue_type", "tracing", "cluster_state"},
	}, err
}

func (r *request) findVHostInfo(name string) (info.VHost, bool, error) {
	vhosts, err := admin.ListVHosts.All(r.Context(), r.node(), admin.ObjectName{VHost: name})
	i := slices.IndexFunc(vhosts, func(v info.VHost) bool { return v.Name == name })
	if err != nil || i < 0 {
		return info.VHost{}, false, err
	}
	return vhosts[i], true, nil
}

func (r *request) getVHost() (any, error) {
	v, ok, err := r.findVHostInfo(r.path["name"])
	if err != nil {
		return nil, err
	}
	if !ok {
		return nil, notFound()
	}
	all := []vhost{describeVHost(v)}
	if r.brief { // the request needs no statistics
		return &all[0], nil
	}
	if err := r.totals(all); err != nil {
		return nil, err
	}
	return r.withSamples(&all[0], subject{kind: admin.SeriesVHost, names: []string{v.Name}})
}

// putVHost creates a virtual host and gives its creator full permissions there. For an existing one, it changes the fields in the request.
func (r *request) putVHost() (any, error) {
	b, err := r.body()
	if err != nil {
		return nil, err
	}
	name := r.path["name"]
	v, existed, err := r.findVHostInfo(name)
	if err == nil {
		err = r.checkPrecondition(existed, "virtual host", name)
	}
	if err != nil {
		return nil, err
	}
	metadata := map[string]any{"description": v.Description, "tags": v.Tags}
	if v.DefaultQueueType != "" {
		metadata["default_queue_type"] = v.DefaultQueueType
	}
	for _, key := range []string{"description", "tags", "default_queue_type"} {
		if b.has(key) {
			metadata[key] = b[key]
		}
	}
	if kind, err := b.text("default_queue_type"); err != nil || !slices.Contains([]string{"", "undefined", "classic", "quorum", "stream"}, kind) {
		return nil, badRequest("default_queue_type must be classic, quorum or stream, not %s", b["default_queue_type"])
	}
	return changed(existed), r.importDefinition(admin.SectionVHosts, body{}, map[string]any{"name": name, "metadata": metadata, "tracing": b["tracing"]})
}

// importDefinition creates or replaces one object, in the form that it has in a file of definitions.
func (r *request) importDefinition(section string, b body, more map[string]any) error {
	text, err := b.with(more)
	if err != nil {
		return err
	}
	return admin.ImportDefinitions.Do(r.Context(), r.node(), []admin.Definition{{Section: section, JSON: text}})
}

func (r *request) deleteVHost() (any, error) {
	err := admin.DeleteVHost.Do(r.Context(), r.node(), admin.VHostDeletion{Name: r.path["name"]})
	switch admin.CodeOf(err) {
	case admin.CodeNoSuchVHost:
		return nil, notFound()
	case admin.CodeRefused: // the vhost is protected from deletion
		f := faultOf(err)
		f.status = http.StatusPreconditionFailed
		return nil, f
	}
	return done, err
}

// startVHost does nothing, because a virtual host always runs. It exists for scripts written for RabbitMQ.
func (r *request) startVHost() (any, error) { return done, nil }

func (r *request) listVHostPermissions() (any, error) {
	all, err := admin.ListPermissions.All(r.Context(), r.node(), admin.AccessQuery{VHost: r.path["vhost"], ByHost: true})
	return list[info.Permission]{all: all}, err
}

func (r *request) listVHostTopicPermissions() (any, error) {
	all, err := admin.ListTopicPermissions.All(r.Context(), r.node(), admin.AccessQuery{VHost: r.path["vhost"], ByHost: true})
	return list[info.TopicPermission]{all: all}, err
}

// limits is one row in the list of the limits of virtual hosts or of users.
type limits struct {
	VHost string    `json:"vhost,omitempty"`
	User  string    `json:"user,omitempty"`
	Value info.JSON `json:"value"`
}

func (r *request) listVHostLimits() (any, error) {
	if err := r.loadMonitoredVHosts(); err != nil {
		return nil, err
	}
	name, one := r.path["vhost"]
	all, err := admin.ListVHostLimits.All(r.Context(), r.node(), admin.AccessQuery{VHost: name, ByHost: one})
	var out []limits
	for _, l := range all {
		if r.canSeeVHost(l.Owner) {
			out = append(out, limits{VHost: l.Owner, Value: info.JSON(l.Definition)})
		}
	}
	return list[limits]{all: out}, err
}

// vhostLimits returns the limits of the path's virtual host by name.
func (r *request) vhostLimits() (map[string]int64, error) {
	all, err := admin.ListVHostLimits.All(r.Context(), r.node(), admin.AccessQuery{VHost: r.path["vhost"], ByHost: true})
	values := map[string]int64{}
	if err == nil && len(all) > 0 {
		err = info.JSON(all[0].Definition).Read(&values)
	}
	return values, err
}

// putVHostLimit sets one limit. The node replaces all limits at once, so the request includes the current values of the others.
func (r *request) putVHostLimit() (any, error) {
	value, err := r.limitValue()
	if err != nil {
		return nil, err
	}
	now, err := r.vhostLimits()
	if err != nil {
		return nil, err
	}
	text, err := body{}.with(map[string]any{r.path["limit"]: value})
	for name, v := range now {
		if name != r.path["limit"] && err == nil {
			text, err = mergeLimit(text, name, v)
		}
	}
	if err != nil {
		return nil, err
	}
	return done, admin.SetVHostLimits.Do(r.Context(), r.node(), admin.Limits{Owner: r.path["vhost"], Definition: text})
}

// mergeLimit adds one limit to the JSON object in text.
func mergeLimit(text, name string, value int64) (string, error) {
	b, err := readBody([]byte(text))
	if err != nil {
		return "", err
	}
	return b.with(map[string]any{name: value})
}

// limitValue returns the limit in the request's body. It passes an invalid value on unchanged, so that the node reports the error.
func (r *request) limitValue() (any, error) {
	b, err := r.body()
	if err == nil {
		err = b.requireKeys("value")
	}
	if err != nil {
		return nil, err
	}
	if n, err := b.number("value"); err == nil && b.has("value") { // null must not become 0, which would allow nothing
		return n, nil
	}
	return b["value"], nil
}

// deleteVHostLimit removes one limit, by setting the remaining ones anew.
func (r *request) deleteVHostLimit() (any, error) {
	now, err := r.vhostLimits()
	if err != nil {
		return nil, err
	}
	if _, ok := now[r.path["limit"]]; !ok {
		return done, nil
	}
	delete(now, r.path["limit"])
	definition := ""
	if len(now) > 0 {
		more := map[string]any{}
		for name, value := range now {
			more[name] = value
		}
		if definition, err = (body{}).with(more); err != nil {
			return nil, err
		}
	}
	return done, admin.SetVHostLimits.Do(r.Context(), r.node(), admin.Limits{Owner: r.path["vhost"], Definition: definition})
}

// protect turns the deletion protection of a virtual host or queue on (POST) or off (DELETE).
func (r *request) protect() (any, error) {
	return done, admin.Protect.Do(r.Context(), r.node(), admin.Protection{VHost: r.path["vhost"], Queue: r.path["name"], On: r.Method == http.MethodPost})
}
