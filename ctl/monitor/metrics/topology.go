package metrics

import (
	"slices"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

// sendTopology sends the families of /metrics/detailed that describe virtual hosts and exchanges. Every node sends the same series.
func (c *collector) sendTopology(f *figures) error {
	if !c.detailed || !f.hasMetadata() || !slices.ContainsFunc([]string{"vhost_status", "exchange_names", "exchange_bindings"}, c.wants) {
		return nil
	}
	vhosts, err := admin.ListVHosts.All(c.ctx, c.node, admin.ObjectName{})
	if admin.CodeOf(err) == admin.CodeUnavailable { // the node is starting
		return nil
	}
	for _, v := range vhosts {
		if !c.wantsVHost(v.Name) {
			continue
		}
		if c.wants("vhost_status") {
			c.sendAs("rabbitmq_cluster_vhost_status", "1 if the virtual host runs on this node", oneIf(f.Running), label("vhost", v.Name))
		}
		if err := c.sendExchangesOf(v.Name); err != nil {
			return err
		}
	}
	return err
}

// sendExchangesOf sends the names of a virtual host's exchanges and the numbers of their bindings, except for default and internal exchanges.
func (c *collector) sendExchangesOf(vhost string) error {
	if !c.wants("exchange_names") && !c.wants("exchange_bindings") {
		return nil
	}
	bindings := map[string]float64{}
	if c.wants("exchange_bindings") {
		count := func(b info.Binding) error { bindings[b.Source]++; return nil }
		if err := admin.ListBindings.Each(c.ctx, c.node, admin.BindingFilter{VHost: vhost}, count); err != nil {
			return err
		}
	}
	return admin.ListExchanges.Each(c.ctx, c.node, admin.ObjectName{VHost: vhost}, func(x info.Exchange) error {
		named := label("exchange", x.Name, "type", x.Type, "vhost", vhost)
		if x.Name != "" && !x.Internal && c.wants("exchange_names") {
			c.sendAs("rabbitmq_cluster_exchange_name", "1 for each exchange", 1, named)
		}
		if x.Name != "" && !x.Internal && c.wants("exchange_bindings") {
			c.sendAs("rabbitmq_cluster_exchange_bindings", "Bindings whose source the exchange is", bindings[x.Name], named)
		}
		return nil
	})
}
