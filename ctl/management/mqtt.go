package management

import (
	"cmp"
	"maps"
	"slices"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/door/mqtt"
)

func mqttEndpoints() []endpoint {
	return []endpoint{
		{"mqtt/devices", []method{get(monitor, "MQTT clients that are connected or have a session", (*request).listDevices)}},
		{"mqtt/devices/{vhost}", []method{get(monitorInVHost, "those of a virtual host", (*request).listDevices)}},
		{"mqtt/devices/{vhost}/{name}", []method{
			get(monitorInVHost, "one, by its client identifier, with its connection, subscriptions and queues", (*request).getDevice),
		}},
		{"mqtt/retained/{vhost}", []method{
			get(admins, "retained messages without their payloads; ?filter= is a topic filter", (*request).listRetained),
			remove(admins, "delete those of ?filter=, which is required, and answer how many", (*request).deleteRetained),
		}},
	}
}

func (r *request) listRetained() (any, error) {
	filter := admin.TopicFilter{VHost: r.path["vhost"], Filter: cmp.Or(r.URL.Query().Get("filter"), "#")}
	all, err := admin.ListRetained.All(r.Context(), r.node(), filter)
	return list[admin.RetainedMessage]{all: all, name: func(m *admin.RetainedMessage) string { return m.Topic }}, err
}

func (r *request) deleteRetained() (any, error) {
	filter := admin.TopicFilter{VHost: r.path["vhost"], Filter: r.URL.Query().Get("filter")}
	if filter.Filter == "" {
		return nil, badRequest("name the topics with ?filter=, as in ?filter=meters/7/state; ?filter=%%23 deletes all")
	}
	deleted, err := admin.DeleteRetained.Ask(r.Context(), r.node(), filter)
	return map[string]uint64{"deleted": deleted}, err
}

// States of a device.
const (
	deviceConnected = "connected"
	deviceAway      = "away"
	deviceUnknown   = "unknown" // a node that may hold its connection did not answer
)

// device is an MQTT client, identified by its client identifier and virtual host, that is connected or has the queues of a stored session.
type device struct {
	ClientID string `json:"client_id"`
	VHost    string `json:"vhost"`
	State    string `json:"state"`
	// These are absent without a connection.
	User     string `json:"user,omitempty"`
	Node     string `json:"node,omitempty"`
	Protocol string `json:"protocol,omitempty"`
	Dropped  *int64 `json:"messages_dropped,omitempty"`
}

// wholeDevice is the detailed response about a single device.
type wholeDevice struct {
	device
	Connection    *connection          `json:"connection"`
	Details       info.Arguments       `json:"connection_details"`
	Subscriptions []admin.Subscription `json:"subscriptions"`
	Queues        []queue              `json:"queues"`
}

func connectedDevice(c *info.Connection) device {
	return device{
		ClientID: c.Details.Get("client_id").Text, VHost: c.VHost, State: deviceConnected, User: c.User, Node: c.PID.Node,
		Protocol: c.Protocol, Dropped: new(c.Details.Get("messages_dropped").Int),
	}
}

// eachDevice calls found for every MQTT connection. It returns the state of devices without a connection: away, or unknown if some node did
// not answer.
func (r *request) eachDevice(found func(*info.Connection)) (others string, err error) {
	err = admin.ListConnections.Each(r.Context(), r.node(), admin.None{}, func(c info.Connection) error {
		if plugin := info.PluginOf(c.Protocol); plugin == info.PluginMQTT || plugin == info.PluginWebMQTT {
			found(&c)
		}
		return nil
	})
	if err != nil {
		return deviceUnknown, allowPartial(err)
	}
	return deviceAway, nil
}

// listDevices lists the connected MQTT clients, and those that are known only by the queues of their stored sessions.
func (r *request) listDevices() (any, error) {
	if err := r.loadVisibleVHosts(); err != nil {
		return nil, err
	}
	found := map[admin.ObjectName]device{}
	others, err := r.eachDevice(func(c *info.Connection) {
		if d := connectedDevice(c); r.canSeeVHost(d.VHost) {
			found[admin.ObjectName{VHost: d.VHost, Name: d.ClientID}] = d
		}
	})
	if err != nil {
		return nil, err
	}
	err = admin.ListQueueNames.Each(r.Context(), r.node(), r.vhosts(), func(q admin.QueueName) error {
		id, ok := mqtt.ClientOf(q.Name)
		if key := (admin.ObjectName{VHost: q.VHost, Name: id}); ok && found[key].State == "" {
			found[key] = device{ClientID: id, VHost: q.VHost, State: others}
		}
		return nil
	})
	all := slices.SortedFunc(maps.Values(found), func(a, b device) int {
		return cmp.Or(cmp.Compare(a.ClientID, b.ClientID), cmp.Compare(a.VHost, b.VHost))
	})
	out := list[device]{all: all, name: func(d *device) string { return d.ClientID }}
	if others == deviceUnknown {
		out.missing = "A node does not answer, so the devices that are connected there and have no session are missing."
	}
	return out, err
}

// getDevice describes one MQTT client from its stored session and, if it has one, its connection.
func (r *request) getDevice() (any, error) {
	client := admin.ObjectName{VHost: r.path["vhost"], Name: r.path["name"]}
	stored, err := admin.StoredSession.Ask(r.Context(), r.node(), client)
	if err != nil {
		return nil, err
	}
	out := wholeDevice{Subscriptions: append([]admin.Subscription{}, stored.Subscriptions...), Queues: []queue{}}
	others, err := r.eachDevice(func(c *info.Connection) {
		if d := connectedDevice(c); d.VHost == client.VHost && d.ClientID == client.Name {
			out.device, out.Connection = d, new(describeConnection(*c))
			out.takeDetails(c.Details)
		}
	})
	switch {
	case err != nil:
		return nil, err
	case out.Connection != nil:
	case others == deviceAway && len(stored.Queues) == 0:
		return nil, notFound()
	default:
		out.device = device{ClientID: client.Name, VHost: client.VHost, State: others}
	}
	var names []admin.QueueName
	for _, name := range stored.Queues {
		names = append(names, admin.QueueName{VHost: client.VHost, Name: name})
	}
	err = admin.DescribeQueues.Each(r.Context(), r.node(), names, func(q info.Queue) error {
		out.Queues = append(out.Queues, describeQueue(q))
		return nil
	})
	slices.SortFunc(out.Queues, func(a, b queue) int { return cmp.Compare(a.Name, b.Name) })
	return out, allowPartial(err)
}

// takeDetails copies the details of the device's connection. Its subscriptions replace the stored ones, because they also include those
// that need no queue.
func (d *wholeDevice) takeDetails(details info.Arguments) {
	d.Subscriptions = []admin.Subscription{}
	for _, s := range details.Get("subscriptions").List {
		d.Subscriptions = append(d.Subscriptions, admin.Subscription{Filter: s.Table.Get("filter").Text, QoS: int(s.Table.Get("qos").Int)})
	}
	d.Details = slices.DeleteFunc(slices.Clone(details), func(a info.Argument) bool { return a.Name == "subscriptions" })
}
