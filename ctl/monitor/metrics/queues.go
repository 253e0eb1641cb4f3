package metrics

import (
	"slices"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

// queueCost is about how many bytes of memory the description and the series of one queue need until the response is sent.
const queueCost = 6 << 10

// queues sends the metrics of the queues whose masters are on this node.
func (c *collector) queues(f *figures) error {
	if !slices.ContainsFunc(queueMetrics, func(m metric[info.Queue]) bool { return c.wants(m.family) }) && !c.wants("queue_mirrors") &&
		!c.wantsQueueTraffic() {
		return nil
	}
	if !f.hasMetadata() {
		return nil
	}
	vhosts, err := admin.ListVHosts.All(c.ctx, c.node, admin.ObjectName{})
	if err != nil && admin.CodeOf(err) != admin.CodeUnavailable { // a node that is starting has no masters
		return err
	}
	var all, orphans []*info.Queue
	for _, v := range vhosts {
		if !c.wantsVHost(v.Name) {
			continue
		}
		var noRoom error
		err := admin.ListQueues.Each(c.ctx, c.node, admin.QueueQuery{VHost: v.Name, Local: true, Figures: true}, func(q info.Queue) error {
			all = append(all, &q)
			if c.perObject { // the sums must not wait for other requests
				noRoom = c.listing.Add(c.ctx, queueCost)
			}
			return noRoom
		})
		if noRoom != nil {
			return noRoom
		}
		if err != nil && admin.CodeOf(err) != admin.CodeTimeout { // queues that do not answer are counted as such
			return err
		}
		some, err := c.orphans(f, v.Name)
		if err != nil {
			return err
		}
		orphans = append(orphans, pointersTo(some)...)
	}
	names := map[*info.Queue]labels{} // all series of a queue share their labels
	of := func(q *info.Queue) labels {
		if names[q] == nil {
			names[q] = label("queue", q.Name, "vhost", q.VHost)
		}
		return names[q]
	}
	measured := slices.DeleteFunc(slices.Clone(all), func(q *info.Queue) bool { return !q.Known }) // the queues whose masters have reported figures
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
		sendObjects(c, c.prefix(), headMetrics, slices.DeleteFunc(all, func(q *info.Queue) bool { return q.HeadTimestamp == 0 }), of)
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
func (c *collector) sendWorstOfMirrors(all []*info.Queue, of func(*info.Queue) labels) {
	if c.perObject {
		mirrored := slices.DeleteFunc(slices.Clone(all), func(q *info.Queue) bool { return !q.Mirrored })
		sendObjects(c, "warren_", worstOfMirrors, mirrored, of)
		return
	}
	for _, m := range worstOfMirrors {
		if !c.wants(m.family) {
			continue
		}
		greatest := 0.0
		for i := range all {
			greatest = max(greatest, m.of(all[i]))
		}
		c.sendAs("warren_"+m.name, m.help, greatest, nil)
	}
}
