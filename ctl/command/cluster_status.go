package command

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/admin/format"
	"warren/dataplane/base/info"
)

// This file implements cluster_status, which shows the cluster as one node sees it, as text or as JSON with RabbitMQ's keys.

func clusterStatusCommand() command {
	return command{
		name: "cluster_status", tools: []string{toolCtl, toolDiagnostics}, group: "Cluster",
		summary: "Shows the cluster's members, which of them run, their versions, alarms and listeners",
		usage:   "[--timeout <timeout>]",
		guides:  []string{"clustering", "cluster-formation", "monitoring"},
		check:   checkStatusFormat,
		banner:  func(c *call) []string { return []string{fmt.Sprintf("Cluster status of node %s ...", c.node)} },
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			s, err := admin.ClusterStatus.Ask(ctx, node, admin.None{})
			if err != nil {
				return err
			}
			if all, err := admin.ListListeners.All(ctx, node, admin.None{}); err == nil {
				s.Listeners = all
			} else if admin.CodeOf(err) != admin.CodeUnavailable { // unavailable is normal after stop_app
				return err
			}
			switch c.format {
			case format.FormatJSON:
				return c.printJSON(clusterDocument(s, processors(ctx, node)))
			case format.FormatErlang:
				return c.term(clusterTerm(s, processors(ctx, node)))
			}
			print(c.env.Stdout, c.clusterText(s))
			return nil
		}),
	}
}

// processors returns the CPU count of the node that is asked, keyed by its name. A tool cannot ask the other nodes, so they have no entry.
func processors(ctx context.Context, node Client) format.Map {
	s, err := admin.Status.Ask(ctx, node, admin.None{})
	if err != nil || s.Processors == 0 {
		return nil
	}
	return pairs(s.Name, s.Processors)
}

// members returns the names of the nodes for which keep is true.
func members(s admin.Cluster, keep func(info.Node) bool) []string {
	var names []string
	for _, n := range s.Nodes {
		if keep(n) {
			names = append(names, n.Name)
		}
	}
	return names
}

func running(n info.Node) bool { return n.Running() }

// alarmTexts returns the text of each alarm, which names the alarm's node.
func alarmTexts(alarms []info.Alarm) (lines []string) {
	for _, a := range alarms {
		lines = append(lines, a.Text)
	}
	return lines
}

func maintenanceText(n info.Node) string {
	switch n.Status {
	case "draining":
		return "marked for maintenance"
	case admin.StatusUnreachable, "stopped", "down", "unknown":
		return "unknown"
	}
	return "not under maintenance"
}

func (c *call) clusterText(cluster admin.Cluster) string {
	s := &sections{bold: c.tool.bold}
	s.title("Basics")
	s.line("Cluster name: %s", cluster.ClusterName)
	if !cluster.HasLeader {
		s.line("Metadata: no leader; nothing can be declared or promoted until a majority of the voters can reach each other")
	}
	if without := members(cluster, func(n info.Node) bool { return !n.Voter }); len(without) > 0 && len(without) < len(cluster.Nodes) {
		s.line("Without a vote on the metadata: %s", strings.Join(without, ", "))
	}
	if cluster.Sealed != "" {
		s.line("The cluster is sealed, and serves no client: %s", cluster.Sealed)
	}
	if cluster.Paused != "" {
		s.line("This node is paused: %s", cluster.Paused)
	}
	if doubt := cluster.Knowledge.Warning(); doubt != "" {
		s.line("%s", doubt)
	}
	if cluster.Waiting != "" {
		s.line("This node is starting: %s", cluster.Waiting)
	}
	s.title("Disk Nodes")
	s.lines(members(cluster, func(n info.Node) bool { return !n.Witness }))
	if witnesses := members(cluster, func(n info.Node) bool { return n.Witness }); len(witnesses) > 0 {
		s.title("Witness Nodes")
		s.lines(witnesses)
	}
	if zones := zoneLines(cluster); len(zones) > 0 {
		s.title("Zones")
		s.lines(zones)
	}
	s.title("Running Nodes")
	s.lines(members(cluster, running))
	s.title("Versions")
	for _, n := range cluster.Nodes {
		if n.Running() {
			s.line("%s: Warren %s (RabbitMQ %s)", n.Name, n.Version, announcedRelease())
		}
	}
	s.title("Maintenance status")
	for _, n := range cluster.Nodes {
		s.line("Node: %s, status: %s", n.Name, maintenanceText(n))
	}
	s.title("Alarms")
	alarms := alarmTexts(cluster.Alarms)
	for _, silent := range cluster.Knowledge.Unreachable {
		alarms = append(alarms, "Unknown on node "+silent.Node)
	}
	for _, n := range cluster.Nodes {
		unknown := "Unknown on node " + n.Name
		if (n.Status == "unknown" || n.Status == stoppedState) && !slices.Contains(alarms, unknown) {
			alarms = append(alarms, unknown)
		}
	}
	s.lines(alarms)
	s.title("Network Partitions")
	s.lines(nodeTexts(cluster.Unreachable, "Node "+cluster.Node+" cannot communicate with %s (%s)"))
	s.title("Listeners")
	for _, l := range cluster.Listeners {
		s.line("Node: %s, interface: %s, port: %d, protocol: %s, purpose: %s", l.Node, l.Interface, l.Port, l.Protocol, l.Purpose)
	}
	s.title("Feature flags")
	flags := make([]string, len(cluster.FeatureFlags))
	for i, f := range cluster.FeatureFlags {
		flags[i] = fmt.Sprintf("Flag: %s, state: %s", f.Name, f.State)
	}
	s.lines(flags)
	return s.b.String()
}

func nodeTexts(all []info.NodeText, form string) []string {
	texts := make([]string, len(all))
	for i, t := range all {
		texts[i] = fmt.Sprintf(form, t.Node, t.Text)
	}
	return texts
}

// clusterDocument returns the output of cluster_status for the JSON formatter.
func clusterDocument(s admin.Cluster, processors format.Map) map[string]any {
	versions, status, listeners := map[string]any{}, map[string]any{}, map[string]any{}
	for _, n := range s.Nodes {
		status[n.Name] = maintenanceText(n)
		if n.Running() {
			versions[n.Name] = map[string]any{
				"rabbitmq_name": "Warren", "rabbitmq_version": announcedRelease(), "warren_version": n.Version, "erlang_version": "none",
			}
		}
		var own []info.Listener
		for _, l := range s.Listeners {
			if l.Node == n.Name {
				own = append(own, l)
			}
		}
		listeners[n.Name] = listenerDocuments(own)
	}
	leader := ""
	for _, n := range s.Nodes {
		if n.Leader {
			leader = n.Name
		}
	}
	partitions := map[string]any{}
	if len(s.Unreachable) > 0 {
		list := format.List{}
		for _, t := range s.Unreachable {
			list = append(list, t.Node)
		}
		partitions[s.Node] = list
	}
	return map[string]any{
		"alarms":             listOf(s.Alarms, alarmDocument),
		"cpu_cores":          processors,
		"cluster_name":       s.ClusterName,
		"disk_nodes":         textList(members(s, func(n info.Node) bool { return !n.Witness })),
		"doubt":              s.Knowledge.Warning(),
		"feature_flags":      flagDocuments(s.FeatureFlags),
		"metadata_leader":    leader,
		"metadata_voters":    textList(members(s, func(n info.Node) bool { return n.Voter })),
		"listeners":          listeners,
		"maintenance_status": status,
		"partitions":         partitions,
		"paused":             s.Paused,
		"ram_nodes":          format.List{},
		"running_nodes":      textList(members(s, running)),
		"sealed":             s.Sealed,
		"unreachable_nodes":  textList(members(s, func(n info.Node) bool { return n.Status == admin.StatusUnreachable })),
		"versions":           versions,
		"witness_nodes":      textList(members(s, func(n info.Node) bool { return n.Witness })),
	}
}

func flagDocuments(all []admin.FeatureFlag) format.List {
	list := make(format.List, len(all))
	for i, f := range all {
		list[i] = map[string]any{
			"name": f.Name, "state": f.State, "stability": f.Stability, "desc": f.Description, "doc_url": "", "provided_by": "warren",
		}
	}
	return list
}

// zoneLines name the zone of each node that has one.
func zoneLines(cluster admin.Cluster) (lines []string) {
	for _, n := range cluster.Nodes {
		if n.Zone != "" {
			lines = append(lines, n.Name+": "+n.Zone)
		}
	}
	return lines
}
