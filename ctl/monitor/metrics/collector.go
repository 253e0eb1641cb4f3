package metrics

import (
	"context"
	"errors"
	"slices"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/base/memory"
)

// selection says which metrics a request wants. If vhosts is empty, it covers all virtual hosts.
type selection struct {
	perObject bool // a series for each object, instead of sums
	detailed  bool // only the listed families, with the prefix rabbitmq_detailed_
	families  []string
	vhosts    []string
}

// wants reports whether the request asks for a family, which is a group of metrics that a detailed request can name. A metric without a
// family appears only in the other requests.
func (s selection) wants(family string) bool {
	return !s.detailed || family != "" && slices.Contains(s.families, family)
}

func (s selection) wantsVHost(name string) bool {
	return len(s.vhosts) == 0 || slices.Contains(s.vhosts, name)
}

// collector gathers the metrics for one scrape. Its send methods add series to found, which answer then writes to the client.
type collector struct {
	selection
	ctx   context.Context
	node  admin.Node
	about NodeInfo
	found families
	sizes *info.Sizes // histogram of message sizes; nil if not requested

	listing memory.Listing // accounts for the memory of the series of single clients
}

// collect queries the node, and adds all wanted metrics to found.
func (c *collector) collect() error {
	var f figures // collects the node's answers
	var err error
	if f.NodeActivity, err = admin.Activity.Ask(c.ctx, c.node, admin.None{}); err != nil {
		return err
	}
	c.sendIdentity(f.NodeActivity)
	if c.detailed && len(c.families) == 0 {
		return nil
	}
	if f.NodeStatus, err = admin.Status.Ask(c.ctx, c.node, admin.None{}); err != nil {
		return err
	}
	if f.prospects, err = admin.ListPortReadiness.All(c.ctx, c.node, admin.None{}); err != nil {
		return err
	}
	if f.refusals, err = admin.Refusals.All(c.ctx, c.node, admin.None{}); err != nil {
		return err
	}
	if f.clients, err = c.countClients(); err != nil {
		return err
	}
	if f.cluster, err = admin.ClusterStatus.Ask(c.ctx, c.node, admin.None{}); err != nil {
		return err
	}
	for _, m := range warrenMetrics {
		if c.wants(m.family) && f.hasValueFor(m.name) {
			c.sendAs("warren_"+m.name, m.help, m.of(&f), nil)
		}
	}
	if c.wants("warren") {
		for _, e := range f.Events {
			var reason labels
			if e.Reason != "" {
				reason = label("reason", e.Reason)
			}
			c.sendAs("warren_"+e.Name+"_total", eventHelp[e.Name], float64(e.Count), reason)
		}
	}
	c.sendClusterContact(&f)
	c.sendBridges()
	c.sendMQTT(&f)
	c.memory(&f)
	c.vitals(&f.Vitals)
	for _, m := range nodeMetrics {
		if c.wants(m.family) && f.hasValueFor(m.name) {
			c.send(m.name, m.help, m.of(&f), nil)
		}
	}
	if !c.detailed {
		c.sendGlobal(f)
		c.sizes = &f.Sizes
	}
	c.sendSocketTotals(f.Sockets)
	f.clients.ofConnections.send(c)
	f.clients.ofChannels.send(c)
	c.traffic(&f)
	c.exchanges(&f)
	if err := errors.Join(c.sendLogins(), c.sendCertificates(), c.sendSurroundings(&f), c.sendTopology(&f)); err != nil {
		return err
	}
	return c.queues(&f)
}

// prefix returns the prefix of the metrics that have RabbitMQ's names.
func (c *collector) prefix() string {
	if c.detailed {
		return "rabbitmq_detailed_"
	}
	return "rabbitmq_"
}

// send adds a series whose name gets RabbitMQ's prefix.
func (c *collector) send(name, help string, value float64, l labels) {
	c.sendAs(c.prefix()+name, help, value, l)
}

// sendAs adds a series under its full name.
func (c *collector) sendAs(name, help string, value float64, l labels) {
	c.found.series(name, help, 1, func(int) (float64, labels) { return value, l })
}

// sendIdentity sends the info metrics with which dashboards join the other series to a node and its cluster.
func (c *collector) sendIdentity(a admin.NodeActivity) {
	endpoint := "aggregated"
	switch {
	case c.detailed:
		endpoint = "detailed"
	case c.perObject:
		endpoint = "per-object"
	}
	c.sendAs("rabbitmq_identity_info", "The node and its cluster", 1, label(
		"rabbitmq_cluster", a.ClusterName, "rabbitmq_cluster_permanent_id", a.ClusterID, "rabbitmq_endpoint", endpoint, "rabbitmq_node", c.about.Node,
	))
	c.sendAs("rabbitmq_build_info", "The versions that the node tells clients, and its own", 1, label(
		"erlang_version", "", "product_name", "Warren", "product_version", c.about.ProductVersion, "prometheus_client_version", "expfmt",
		"prometheus_plugin_version", c.about.Version, "rabbitmq_version", c.about.Version,
	))
}

// sendObjects sends metrics for a list of objects: a series for each object with the labels that of returns, or one sum, as the request asks.
func sendObjects[T any](c *collector, prefix string, metrics []metric[T], all []T, of func(*T) labels) {
	metrics = slices.DeleteFunc(slices.Clone(metrics), func(m metric[T]) bool { return !c.wants(m.family) })
	if !c.perObject {
		for _, m := range metrics {
			sum := 0.0
			for i := range all {
				sum += m.of(&all[i])
			}
			c.sendAs(prefix+m.name, m.help, sum, nil)
		}
		return
	}
	if len(metrics) == 0 {
		return
	}
	names := make([]labels, len(all))
	for i := range all {
		names[i] = of(&all[i])
	}
	for _, m := range metrics {
		c.found.series(prefix+m.name, m.help, len(all), func(i int) (float64, labels) { return m.of(&all[i]), names[i] })
	}
}

// sendCounters is sendObjects for counters. A sum over the objects would fall whenever an object ends, which Prometheus takes for a
// restart. So total stands in for the sum: it holds what the node has counted for all objects, past and present.
func sendCounters[T any](c *collector, prefix string, metrics []metric[T], all []T, total T, of func(*T) labels) {
	if !c.perObject {
		all = []T{total}
	}
	sendObjects(c, prefix, metrics, all, of)
}

// sendLogins sends the counters of the clients' attempts to log in.
func (c *collector) sendLogins() error {
	if !c.wants("auth_attempt_metrics") {
		return nil
	}
	counts, err := admin.Logins.All(c.ctx, c.node, admin.Switch{})
	if err != nil {
		return err
	}
	for _, l := range counts {
		protocol := label("protocol", "amqp091")
		c.send("auth_attempts_total", "Logins of clients", float64(l.Failed+l.Succeeded), protocol)
		c.send("auth_attempts_succeeded_total", "Logins that succeeded", float64(l.Succeeded), protocol)
		c.send("auth_attempts_failed_total", "Logins that failed", float64(l.Failed), protocol)
	}
	return nil
}

// queues sends the metrics of the queues whose masters are on this node.
func (c *collector) queues(f *figures) error {
	if !slices.ContainsFunc(queueMetrics, func(m metric[info.Queue]) bool { return c.wants(m.family) }) && !c.wants("queue_mirrors") &&
		!c.wantsQueueTraffic() {
		return nil
	}
	if !f.hasMetadata() {
		return nil
	}
	vhosts, err := admin.ListVHosts.All(c.ctx, c.node, admin.None{})
	if err != nil && admin.CodeOf(err) != admin.CodeUnavailable { // a node that is starting has no masters
		return err
	}
	var all, orphans []info.Queue
	for _, v := range vhosts {
		if !c.wantsVHost(v.Name) {
			continue
		}
		some, err := admin.ListQueues.All(c.ctx, c.node, admin.QueueQuery{VHost: v.Name, Local: true, Figures: true})
		if err != nil && admin.CodeOf(err) != admin.CodeTimeout { // queues that do not answer are counted as such
			return err
		}
		all = append(all, some...)
		if some, err = c.orphans(f, v.Name); err != nil {
			return err
		}
		orphans = append(orphans, some...)
	}
	of := func(q *info.Queue) labels { return label("queue", q.Name, "vhost", q.VHost) }
	measured := slices.DeleteFunc(slices.Clone(all), func(q info.Queue) bool { return !q.Known }) // the queues whose masters have reported figures
	sendObjects(c, c.prefix(), queueMetrics, measured, of)
	sendObjects(c, "warren_", mirrorMetrics, all, of)
	sendObjects(c, "warren_", outageMetrics, append(all, orphans...), of)
	sendObjects(c, "warren_", unmeasuredMetrics, append(all, orphans...), of)
	sendCounters(c, "warren_", discardMetrics, measured, info.Queue{Figures: info.Figures{Discarded: f.Discards}}, of)
	c.sendQueueTraffic(measured, f.Streams)
	c.sendWorstOfMirrors(all, of)
	c.sendAges(measured, of)
	c.sendBacklogs(measured, of)
	c.sendFailures(measured, of)
	c.sendVHostUsage(vhosts, measured)
	c.sendRetained(measured)
	if c.perObject {
		sendObjects(c, c.prefix(), headMetrics, slices.DeleteFunc(all, func(q info.Queue) bool { return q.HeadTimestamp == 0 }), of)
	}
	return nil
}

// orphans returns the queues whose master's node is not running. Only one node reports them, so that a sum over the nodes counts each once:
// the leader of the metadata or, without a majority, the first node that still runs.
func (c *collector) orphans(f *figures, vhost string) ([]info.Queue, error) {
	first := slices.IndexFunc(f.cluster.Nodes, info.Node.Running)
	standsIn := f.cluster.Knowledge.Stale && first >= 0 && f.cluster.Nodes[first].Name == f.cluster.Node
	if !f.leads() && !standsIn {
		return nil, nil
	}
	// Offline lists only the queues that are down. While a node is unreachable, its queues may still count as running, so all queues are
	// listed.
	queues, err := admin.ListQueues.All(c.ctx, c.node, admin.QueueQuery{VHost: vhost, Offline: len(f.cluster.Knowledge.Unreachable) == 0})
	return slices.DeleteFunc(queues, func(q info.Queue) bool {
		return q.Node == f.cluster.Node || // already counted as a local queue, whatever this node's state
			slices.ContainsFunc(f.cluster.Nodes, func(n info.Node) bool { return n.Name == q.Node && n.Running() })
	}), err
}

// sendWorstOfMirrors sends the metrics in worstOfMirrors: for each mirrored queue, or only the greatest value among all queues.
func (c *collector) sendWorstOfMirrors(all []info.Queue, of func(*info.Queue) labels) {
	if c.perObject {
		mirrored := slices.DeleteFunc(slices.Clone(all), func(q info.Queue) bool { return !q.Mirrored })
		sendObjects(c, "warren_", worstOfMirrors, mirrored, of)
		return
	}
	for _, m := range worstOfMirrors {
		if !c.wants(m.family) {
			continue
		}
		greatest := 0.0
		for i := range all {
			greatest = max(greatest, m.of(&all[i]))
		}
		c.sendAs("warren_"+m.name, m.help, greatest, nil)
	}
}
