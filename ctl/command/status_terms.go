package command

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/admin/format"
	"warren/dataplane/base/info"
)

// This file builds the output of status and cluster_status for --formatter erlang. Scripts match these terms with regular expressions, so
// the order is RabbitMQ's.

// pairs makes a list of pairs from names and values that alternate.
func pairs(namesAndValues ...any) (m format.Map) {
	for i := 0; i < len(namesAndValues); i += 2 {
		m = append(m, format.Pair{Name: namesAndValues[i].(string), Value: namesAndValues[i+1]})
	}
	return m
}

// listOf converts each element of a slice.
func listOf[T, U any](all []T, convert func(T) U) format.List {
	list := format.List{}
	for _, v := range all {
		list = append(list, convert(v))
	}
	return list
}

func atoms(names []string) format.List {
	return listOf(names, func(name string) format.Atom { return format.Atom(name) })
}

func charLists(texts []string) format.List {
	return listOf(texts, func(text string) format.Chars { return format.Chars(text) })
}

// alarmResource is RabbitMQ's name for what an alarm is about.
func alarmResource(a info.Alarm) string { return strings.ReplaceAll(a.Resource, " ", "_") }

func alarmTerm(a info.Alarm) format.Tuple {
	return format.Tuple{format.Atom("resource_limit"), format.Atom(alarmResource(a)), format.Atom(a.Node)}
}

// listenerTerm is RabbitMQ's record of a listener, without the options of its sockets.
func listenerTerm(l info.Listener) format.Tuple {
	_, host, _ := strings.Cut(l.Node, "@")
	var address format.Tuple
	ip, _ := netip.ParseAddr(strings.Trim(l.Interface, "[]")) // a host name gives an empty address
	for i, b := range ip.AsSlice() {
		switch {
		case ip.Is4():
			address = append(address, int(b))
		case i%2 == 1:
			address = append(address, int(ip.AsSlice()[i-1])<<8|int(b))
		}
	}
	return format.Tuple{format.Atom("listener"), format.Atom(l.Node), format.Atom(l.Protocol), format.Chars(host), address, l.Port, format.List{}}
}

// watermarkSetting returns a node's high watermark as the kind "relative" with a fraction, or as "absolute" with bytes.
func watermarkSetting(n admin.NodeStatus) (kind string, value any) {
	number, _, isRelative := strings.Cut(n.MemoryLimitSetting, " of ")
	if fraction, err := strconv.ParseFloat(number, 64); isRelative && err == nil {
		return "relative", fraction
	}
	return "absolute", n.MemoryLimit
}

// ownAlarms returns the alarms in a node's status as info.Alarm values.
func ownAlarms(n admin.NodeStatus) (all []info.Alarm) {
	for i, resource := range n.AlarmResources[:min(len(n.AlarmResources), len(n.Alarms))] {
		all = append(all, info.Alarm{Node: n.Name, Resource: resource, Text: n.Alarms[i]})
	}
	return all
}

func statusTerm(n admin.NodeStatus, pluginsFile string) format.Map {
	var memory format.Map
	for _, share := range n.MemoryBreakdown {
		memory = append(memory, format.Pair{Name: share.Name, Value: share.Bytes})
	}
	memory = append(memory, pairs("strategy", format.Atom("rss"), "total", pairs("rss", n.MemoryTotal))...)
	kind, limit := watermarkSetting(n)
	if kind == "absolute" {
		limit = format.Tuple{format.Atom(kind), limit}
	}
	var diskFree any = n.DiskFree
	if n.DiskUnmeasured != "" {
		diskFree = format.Atom("unknown")
	}
	applications := format.List{}
	if n.Running {
		applications = format.List{format.Tuple{format.Atom("rabbit"), format.Chars("RabbitMQ"), format.Chars(n.RabbitMQ)}}
	}
	return pairs(
		"pid", n.PID, "running_applications", applications, "os", format.Tuple{format.Atom("unix"), format.Atom(strings.ToLower(n.OS))},
		"rabbitmq_version", format.Chars(n.RabbitMQ), "erlang_version", format.Chars(runtimeText(n)), "memory", memory,
		"alarms", listOf(ownAlarms(n), alarmTerm), "is_under_maintenance", n.Maintenance, "listeners", listOf(n.Listeners, listenerTerm),
		"vm_memory_calculation_strategy", format.Atom("rss"), "vm_memory_high_watermark", limit, "vm_memory_limit", n.MemoryLimit,
		"disk_free_limit", n.DiskFreeLimit, "disk_free", diskFree,
		"file_descriptors", pairs("total_limit", n.FilesLimit, "total_used", n.FilesUsed, "sockets_limit", n.SocketsLimit, "sockets_used", n.SocketsUsed),
		"processes", pairs("limit", processLimit, "used", n.Goroutines), "uptime", int64(n.Uptime.Seconds()),
		"kernel", format.Tuple{format.Atom("net_ticktime"), tickTime(n)},
		"active_plugins", atoms(activePlugins(n)), "enabled_plugin_file", format.Chars(pluginsFile),
		"config_files", charLists(n.ConfigFiles), "log_files", charLists(n.LogFiles),
		"data_directory", format.Chars(n.DataDir), "raft_data_directory", format.Chars(n.RaftDir),
		"totals", pairs("virtual_host_count", n.VHosts, "connection_count", n.Connections, "queue_count", n.Queues),
		"product_name", format.Chars("Warren"), "product_version", format.Chars(n.Version),
	)
}

func clusterTerm(s admin.Cluster, cores format.Map) format.Map {
	var alarms, listeners, versions, status, partitions format.Map
	for _, n := range s.Nodes {
		status = append(status, pairs(n.Name, maintenanceText(n))...)
		if !n.Running() {
			continue
		}
		alarms = append(alarms, pairs(n.Name, listOf(filter(s.Alarms, func(a info.Alarm) bool { return a.Node == n.Name }), alarmTerm))...)
		listeners = append(listeners, pairs(n.Name, listOf(filter(s.Listeners, func(l info.Listener) bool { return l.Node == n.Name }), listenerTerm))...)
		versions = append(versions, pairs(n.Name, format.Record(pairs("erlang_version", "none", "rabbitmq_name", "Warren",
			"rabbitmq_version", announcedRelease(), "warren_version", n.Version)))...)
	}
	if len(s.Unreachable) > 0 {
		partitions = pairs(s.Node, listOf(s.Unreachable, func(t info.NodeText) format.Atom { return format.Atom(t.Node) }))
	}
	flag := func(f admin.FeatureFlag) format.Map {
		return pairs("name", format.Atom(f.Name), "desc", f.Description, "doc_url", "", "state", format.Atom(f.State),
			"stability", format.Atom(f.Stability), "provided_by", format.Atom("warren"))
	}
	return pairs(
		"nodes", pairs("disc", atoms(members(s, func(n info.Node) bool { return !n.Witness }))), "running_nodes", atoms(members(s, running)),
		"cluster_name", s.ClusterName, "partitions", partitions, "alarms", alarms, "listeners", listeners, "versions", versions,
		"cpu_cores", cores, "maintenance_status", status, "feature_flags", listOf(s.FeatureFlags, flag),
	)
}

// filter returns the elements that keep is true for.
func filter[T any](all []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(all), func(v T) bool { return !keep(v) })
}
