package metrics

import (
	"slices"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

// contactMetrics are the metrics of the node's contact with its cluster. They show how far the node's other metrics can be trusted.
var contactMetrics = []metric[figures]{
	{"warren", "metadata_stale", "1 if the node is out of touch with a majority, so that its other metrics may be out of date",
		func(f *figures) float64 { return oneIf(f.cluster.Knowledge.Stale) }},
	{"warren", "metadata_age_seconds", "For how long the node has been out of touch with a majority, at most since its start",
		func(f *figures) float64 {
			if f.cluster.Knowledge.Age < 0 {
				return f.Uptime.Seconds()
			}
			return f.cluster.Knowledge.Age.Seconds()
		}},
	{"warren", "refusing_clients", "1 if the node is in service and turns new clients away all the same", func(f *figures) float64 {
		atPort := slices.ContainsFunc(f.prospects, func(p admin.PortReadiness) bool { return !p.Serves() })
		return oneIf(atPort || slices.ContainsFunc(f.refusals, func(r admin.Refusal) bool { return r.IsFault() && r.VHost == "" }))
	}},
	{"warren", "cluster_nodes", "Members of the cluster", func(f *figures) float64 { return float64(len(f.cluster.Nodes)) }},
	{"warren", "cluster_nodes_configured", "Nodes that this node's configuration lists; 0 if it lists none",
		func(f *figures) float64 { return float64(f.ConfiguredNodes) }},
	{"warren", "cluster_nodes_running", "Members that run and answer this node", func(f *figures) float64 {
		return f.countNodes(info.Node.Running)
	}},
	{"warren", "cluster_nodes_unreachable", "Members that do not answer this node, and have not been declared down", func(f *figures) float64 {
		return f.countNodes(func(n info.Node) bool { return n.Status == admin.StatusUnreachable })
	}},
}

// unmeasuredMetrics counts the queues that are missing from the other metrics.
var unmeasuredMetrics = []metric[info.Queue]{
	{"queue_mirrors", "queues_unmeasured", "Queues whose figures are missing from the other metrics, since they are down or did not answer",
		func(q *info.Queue) float64 { return oneIf(!q.Known) }},
}

func (f figures) countNodes(that func(info.Node) bool) (count float64) {
	for _, n := range f.cluster.Nodes {
		count += oneIf(that(n))
	}
	return count
}

// sendClusterContact sends the metrics of the node's contact with its cluster.
func (c *collector) sendClusterContact(f *figures) {
	for _, m := range contactMetrics {
		if c.wants(m.family) {
			c.sendAs("warren_"+m.name, m.help, m.of(f), nil)
		}
	}
	if !c.detailed {
		c.send("unreachable_cluster_peers_count", "Other members that are down or do not answer this node",
			f.countNodes(func(n info.Node) bool { return n.Name != f.cluster.Node && !n.Running() && n.Status != "starting" }), nil)
	}
}

// hasMetadata is false until the node has reached a majority once since its start. Until then, the node does not know which queues exist.
func (f figures) hasMetadata() bool { return f.cluster.Knowledge.Age >= 0 }

// hasValueFor says whether the node can give a value for the named metric. A metric without a value is omitted, since 0 would be misread as a
// measurement.
func (f figures) hasValueFor(name string) bool {
	switch name {
	case "queues", "backup_last_success_timestamp_seconds", "maintenance", "mqtt_session_queues",
		"standbys", "standby_age_seconds", "standby_unfit", "sealed":
		return f.hasMetadata()
	}
	return true
}
