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
	if f.NodeActivity, err = admin.Activity.Ask(c.ctx, c.node, admin.ActivityQuery{}); err != nil {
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
func sendObjects[T any](c *collector, prefix string, metrics []metric[T], all []*T, of func(*T) labels) {
	metrics = slices.DeleteFunc(slices.Clone(metrics), func(m metric[T]) bool { return !c.wants(m.family) })
	if !c.perObject {
		for _, m := range metrics {
			sum := 0.0
			for i := range all {
				sum += m.of(all[i])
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
		names[i] = of(all[i])
	}
	for _, m := range metrics {
		c.found.series(prefix+m.name, m.help, len(all), func(i int) (float64, labels) { return m.of(all[i]), names[i] })
	}
}

// pointersTo returns the addresses of a slice's elements. The descriptions of objects are large, so lists of them are filtered as pointers.
func pointersTo[T any](objects []T) []*T {
	pointers := make([]*T, len(objects))
	for i := range objects {
		pointers[i] = &objects[i]
	}
	return pointers
}

// sendCounters is sendObjects for counters. A sum over the objects would fall whenever an object ends, which Prometheus takes for a
// restart. So total stands in for the sum: it holds what the node has counted for all objects, past and present.
func sendCounters[T any](c *collector, prefix string, metrics []metric[T], all []*T, total T, of func(*T) labels) {
	if !c.perObject {
		all = []*T{&total}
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
