package metrics

import (
	"maps"
	"math"
	"slices"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/metadata/parameter"
)

// sendBridges sends the metrics of this node's bridges (shovels and federation links), and of adoptions (migrations of virtual hosts from
// an old cluster). Whatever the node cannot list is omitted. During an adoption, one node, the Mover, moves the messages between the
// clusters, and only that node reports the progress. The Home is the cluster that serves the virtual host's clients.
func (c *collector) sendBridges() {
	if !c.wants("warren") {
		return
	}
	type link struct {
		labels
		running bool
		moved   uint64
	}
	var links []link
	shovels, _ := admin.ShovelsOfNode.All(c.ctx, c.node, admin.None{})
	for _, s := range shovels {
		links = append(links, link{shovelLabels(s), s.State == "running" || s.Reason == "done", s.Messages})
	}
	federated, _ := admin.LinksOfNode.All(c.ctx, c.node, admin.None{})
	statuses := map[string]float64{"running": 0}
	for _, l := range federated {
		statuses[l.Status]++
		links = append(links, link{linkLabels(l), l.Status == "running", l.Messages})
	}
	for _, status := range slices.Sorted(maps.Keys(statuses)) {
		c.sendAs("rabbitmq_federation_links", "Federation links that run on this node", statuses[status], label("status", status))
	}
	for _, l := range links {
		c.sendRunning(oneIf(l.running), l.labels)
		c.sendAs("warren_bridge_messages_total", "Messages that the shovel or federation link has moved on this node", float64(l.moved), l.labels)
	}
	c.sendUnknownBridges()
	adoptions, _ := admin.ListLocalAdoptions.All(c.ctx, c.node, admin.None{})
	for _, seen := range adoptions {
		a, vhost := seen.Adoption, label("vhost", seen.Adoption.VHost)
		c.sendAs("warren_adoption_refusing_clients", "1 if this node cannot pass clients through to the old cluster", oneIf(seen.Refusing), vhost)
		if !seen.Mover {
			continue
		}
		c.sendAs("warren_adoption_switched", "1 if Warren serves the virtual host, 0 if the old cluster does", oneIf(a.Home == info.HomeWarren), vhost)
		c.sendAs("warren_adoption_moving", "1 during a cutover or a rollback", oneIf(a.Phase != string(parameter.Settled)), vhost)
		c.sendAs("warren_adoption_failing", "1 if the last attempt has failed, or a queue cannot move", oneIf(a.Problem != "" || seen.Refusing), vhost)
		c.sendAs("warren_adoption_messages_moved", "Messages moved since the last move began", float64(a.Moved), vhost)
		c.sendAs("warren_adoption_messages_left", "Messages that are known to be in the cluster that they are leaving", float64(a.Left), vhost)
		c.sendAs("warren_adoption_queues_withheld", "Queues whose consumers wait for the end of the move", float64(a.Withheld), vhost)
	}
}

func shovelLabels(s info.Shovel) labels {
	return label("kind", "shovel", "name", s.Name, "upstream", "", "vhost", s.VHost)
}

func linkLabels(l info.FederationLink) labels {
	upstream := l.Upstream + "/" + l.UpstreamQueue + l.UpstreamExchange
	return label("kind", "federated "+l.Type, "name", l.Queue+l.Exchange, "upstream", upstream, "vhost", l.VHost)
}

func (c *collector) sendRunning(value float64, l labels) {
	const help = "1 if the shovel or federation link is connected and its destination takes messages; " +
		"NaN on a node without a majority for those of other nodes"
	c.sendAs("warren_bridge_running", help, value, l)
}

// sendUnknownBridges sends NaN for the shovels and federation links of other nodes while this node has no majority. It may be the last node
// that is scraped, and their series would otherwise vanish.
func (c *collector) sendUnknownBridges() {
	if k, err := admin.GetClusterVisibility.Ask(c.ctx, c.node, admin.None{}); err != nil || !k.Stale {
		return
	}
	shovels, _ := admin.DefinedShovels.All(c.ctx, c.node, admin.None{})
	for _, s := range shovels {
		if s.Node != c.about.Node {
			c.sendRunning(math.NaN(), shovelLabels(s))
		}
	}
	links, _ := admin.DefinedLinks.All(c.ctx, c.node, admin.None{})
	for _, l := range links {
		if l.Node != c.about.Node {
			c.sendRunning(math.NaN(), linkLabels(l))
		}
	}
}
