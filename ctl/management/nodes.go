package management

import (
	"context"
	"slices"
	"strconv"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

// node is a member of the cluster as the API returns it. A node that does not answer has no statistics, as in RabbitMQ.
type node struct {
	Name           string        `json:"name"`
	Running        bool          `json:"running"`
	Type           string        `json:"type"`
	Partitions     []string      `json:"partitions"`
	OSPID          string        `json:"os_pid"`
	BeingDrained   bool          `json:"being_drained"`
	RatesMode      string        `json:"rates_mode"`
	MemStrategy    string        `json:"mem_calculation_strategy"`
	ExchangeTypes  []feature     `json:"exchange_types"`
	AuthMechanisms []feature     `json:"auth_mechanisms"`
	Applications   []application `json:"applications"`
	EnabledPlugins []string      `json:"enabled_plugins"`
	Contexts       []webContext  `json:"contexts"`
	ConfigFiles    []string      `json:"config_files"`
	LogFiles       []string      `json:"log_files"`
	DBDir          string        `json:"db_dir"`
	ClusterLinks   []string      `json:"cluster_links"`
	Memory         *memory       `json:"memory,omitempty"`
	*nodeFigures
	WarrenStatus   string `json:"warren_status"` // running, draining, paused, starting, unreachable, stopped, down
	WarrenVersion  string `json:"warren_version"`
	MetadataLeader bool   `json:"warren_metadata_leader"`
	MetadataVoter  bool   `json:"warren_metadata_voter"`
	Witness        bool   `json:"warren_witness"`
}

// nodeFigures are the statistics that only the node itself can report.
type nodeFigures struct {
	Uptime        int64  `json:"uptime"` // ms
	Processors    int    `json:"processors"`
	RunQueue      int    `json:"run_queue"`
	FDTotal       uint64 `json:"fd_total"`
	FDUsed        uint64 `json:"fd_used"`
	SocketsTotal  uint64 `json:"sockets_total"`
	SocketsUsed   uint64 `json:"sockets_used"`
	MemLimit      uint64 `json:"mem_limit"`
	MemUsed       uint64 `json:"mem_used"`
	MemAlarm      bool   `json:"mem_alarm"`
	DiskFreeLimit uint64 `json:"disk_free_limit"`
	DiskFree      any    `json:"disk_free"` // null if it cannot be measured
	DiskFreeAlarm bool   `json:"disk_free_alarm"`
	ProcTotal     uint64 `json:"proc_total"` // goroutines, in the place of Erlang's processes
	ProcUsed      uint64 `json:"proc_used"`
	NetTickTime   int    `json:"net_ticktime"`
	Masters       uint64 `json:"warren_masters"` // queue masters; a drain moves those that have a synchronised mirror

	// Connections counts the clients. The churn also counts the connections that the node's shovels and links make to the node itself.
	Connections *uint64 `json:"warren_connections"` // null if the node does not report it

	MemoryPlan *admin.MemoryPlan `json:"warren_memory,omitempty"`
	// DiskReclaimable is the disk space of removed messages, in bytes, that has yet to be freed during a disk alarm.
	DiskReclaimable uint64      `json:"warren_disk_reclaimable,omitempty"`
	Kept            *admin.Kept `json:"warren_kept,omitempty"`
	erlangStatsZeros
	nodeChurn
}

// feature describes an exchange type or an authentication mechanism.
type feature struct {
	Name        string `json:"name"`
	Description string `json:"description"`
	Enabled     bool   `json:"enabled"`
}

type application struct {
	Name        string `json:"name"`
	Description string `json:"description"`
	Version     string `json:"version"`
}

// webContext is a page that a node serves over HTTP.
type webContext struct {
	Node        string   `json:"node,omitempty"`
	Description string   `json:"description"`
	Path        string   `json:"path"`
	Port        string   `json:"port"`
	SSLOptions  []string `json:"ssl_opts"`
}

// memory is a node's use of memory in bytes, by RabbitMQ's categories where there is an equivalent.
type memory map[string]any

func exchangeTypes() []feature {
	return []feature{
		{"direct", "AMQP direct exchange, as per the AMQP specification", true},
		{"fanout", "AMQP fanout exchange, as per the AMQP specification", true},
		{"headers", "AMQP headers exchange, as per the AMQP specification", true},
		{"topic", "AMQP topic exchange, as per the AMQP specification", true},
		{"x-consistent-hash", "Consistent Hashing Exchange", true},
		{"x-delayed-message", "Holds messages back for the time in their x-delay header", true},
		{"x-local-random", "Routes each message to one queue whose master is on the publisher's node", true},
		{"x-modulus-hash", "Routes each routing key to one binding", true},
		{"x-random", "Routes each message to one binding, chosen at random", true},
		{"x-recent-history", "A fanout exchange that gives new bindings its last messages", true},
	}
}

// statuses asks all nodes that run for their status, at once. A node that does not answer is not in the result.
func (a *API) statuses(ctx context.Context, nodes []info.Node) map[string]admin.NodeStatus {
	return askRunning(ctx, a, nodes, func(ctx context.Context, n admin.Node) (admin.NodeStatus, error) {
		return admin.Status.Ask(ctx, n, admin.None{})
	})
}

func (a *API) peer(name string) admin.Node {
	if name == a.node.Name() {
		return a.node.Self()
	}
	return a.node.Peer(name)
}

func (r *request) listNodes() (any, error) {
	cluster, err := admin.ClusterStatus.Ask(r.Context(), r.node(), admin.None{})
	if err != nil {
		return nil, err
	}
	statuses := r.api.statuses(r.Context(), cluster.Nodes)
	var all []node
	for _, n := range cluster.Nodes {
		all = append(all, describeNode(n, statuses))
	}
	return list[node]{
		all: all, complete: r.fillNodeActivity, sample: sampleRows(r, (*node).subject),
		known: []string{"name", "running", "type", "being_drained", "mem_used", "disk_free", "fd_used", "uptime", "warren_vitals"},
	}, nil
}

func (n *node) subject() subject { return subject{kind: admin.SeriesNode, names: []string{n.Name}} }

// fillNodeActivity fills in, for each node that has answered, its counters of created and closed objects and its number of queue masters.
func (r *request) fillNodeActivity(all []node) error {
	activities, err := r.activities(r.Context(), admin.ActivityQuery{})
	for i := range all {
		if all[i].nodeFigures == nil {
			continue
		}
		all[i].nodeChurn = churnOf(activities[all[i].Name].Churn)
		all[i].Masters = activities[all[i].Name].Masters
	}
	return err
}

func (r *request) getNode() (any, error) {
	n, statuses, err := r.findNode()
	if err != nil {
		return nil, err
	}
	all := []node{describeNode(n, statuses)}
	if err := r.fillNodeActivity(all); err != nil {
		return nil, err
	}
	out := all[0]
	if s, answers := statuses[n.Name]; answers && r.URL.Query().Get("memory") == "true" {
		m := memoryOf(s)
		out.Memory = &m
	}
	return r.withSamples(out, out.subject())
}

// findNode returns the node of the path, and its status if it runs.
func (r *request) findNode() (info.Node, map[string]admin.NodeStatus, error) {
	cluster, err := admin.ClusterStatus.Ask(r.Context(), r.node(), admin.None{})
	if err != nil {
		return info.Node{}, nil, err
	}
	i := slices.IndexFunc(cluster.Nodes, func(n info.Node) bool { return n.Name == r.path["node"] })
	if i < 0 {
		return info.Node{}, nil, notFound()
	}
	statuses := r.api.statuses(r.Context(), cluster.Nodes[i:i+1])
	// If the node cannot reach some peers, all nodes are asked: a peer that answers this request is running, and so is partitioned from the
	// node.
	if len(statuses[r.path["node"]].Knowledge.Unreachable) > 0 {
		statuses = r.api.statuses(r.Context(), cluster.Nodes)
	}
	return cluster.Nodes[i], statuses, nil
}

// describeNode builds the response about a node. statuses holds the status of each node that has answered, by name.
func describeNode(n info.Node, statuses map[string]admin.NodeStatus) node {
	out := node{
		Name: n.Name, Running: n.Running(), Type: "disc", Partitions: []string{}, OSPID: "", BeingDrained: n.Status == "draining",
		RatesMode: "basic", MemStrategy: "rss", ExchangeTypes: exchangeTypes(), Applications: []application{}, EnabledPlugins: info.Plugins(),
		AuthMechanisms: []feature{}, Contexts: []webContext{}, ConfigFiles: []string{}, LogFiles: []string{}, ClusterLinks: []string{},
		WarrenStatus: n.Status, WarrenVersion: n.Version, MetadataLeader: n.Leader, MetadataVoter: n.Voter, Witness: n.Witness,
	}
	s, ok := statuses[n.Name]
	if !ok {
		if out.Running { // listed as running, but it has not answered this request
			out.Running, out.WarrenStatus = false, admin.StatusUnreachable
		}
		return out
	}
	out.nodeFigures, out.EnabledPlugins = &nodeFigures{}, append(out.EnabledPlugins, s.Plugins...)
	// A peer that answers this request but that the described node cannot reach is partitioned from it.
	for _, silence := range s.Knowledge.Unreachable {
		if _, runs := statuses[silence.Node]; runs {
			out.Partitions = append(out.Partitions, silence.Node)
		}
	}
	if s.State == "paused" {
		out.WarrenStatus = s.State
	}
	out.OSPID, out.Uptime, out.Processors, out.NetTickTime = strconv.Itoa(s.PID), s.Uptime.Milliseconds(), s.Processors, int(s.UnreachableAfter.Seconds())
	out.BeingDrained = out.BeingDrained || s.Maintenance
	out.FDTotal, out.FDUsed, out.SocketsTotal, out.SocketsUsed = s.FilesLimit, s.FilesUsed, s.SocketsLimit, s.SocketsUsed
	out.MemLimit, out.MemUsed, out.DiskFreeLimit, out.DiskFree = s.MemoryLimit, s.MemoryTotal, s.DiskFreeLimit, s.KnownDiskFree()
	out.MemAlarm, out.DiskFreeAlarm = slices.Contains(s.AlarmResources, "memory"), slices.Contains(s.AlarmResources, "disk")
	out.MemoryPlan, out.DiskReclaimable, out.Kept = s.MemoryPlan, s.DiskReclaimable, s.Kept
	out.ProcUsed, out.ProcTotal, out.Connections = s.Goroutines, 1<<20, s.Clients
	out.Applications = append(out.Applications, application{"rabbit", "Warren", s.Version})
	for _, m := range s.AuthMechanisms {
		out.AuthMechanisms = append(out.AuthMechanisms, feature{m, "SASL " + m + " authentication mechanism", true})
	}
	out.ConfigFiles, out.LogFiles, out.DBDir = append(out.ConfigFiles, s.ConfigFiles...), append(out.LogFiles, s.LogFiles...), s.DataDir
	out.Contexts = append(out.Contexts, webContexts(s.Listeners, "")...)
	return out
}

// webContexts describes the management and Prometheus listeners among listeners.
func webContexts(listeners []info.Listener, node string) (out []webContext) {
	for _, l := range listeners {
		what := map[string]string{"http": "RabbitMQ Management", "https": "RabbitMQ Management", "http/prometheus": "RabbitMQ Prometheus"}[l.Protocol]
		if what != "" {
			out = append(out, webContext{Node: node, Description: what, Path: "/", Port: strconv.Itoa(int(l.Port)), SSLOptions: []string{}})
		}
	}
	return out
}

// memoryOf maps the Go runtime's memory statistics to RabbitMQ's categories.
func memoryOf(s admin.NodeStatus) memory {
	share := map[string]uint64{}
	for _, m := range s.MemoryBreakdown {
		share[m.Name] = m.Bytes
	}
	used := share["heap_in_use"] + share["stacks"] + share["runtime"]
	return memory{
		"strategy": "rss", "total": map[string]uint64{"erlang": used, "rss": s.MemoryTotal, "allocated": used + share["heap_idle"]},
		"binary": share["heap_in_use"], "other_proc": share["stacks"], "other_system": share["runtime"], "allocated_unused": share["heap_idle"],
		"reserved_unallocated": s.MemoryTotal - min(s.MemoryTotal, used+share["heap_idle"]), "connection_readers": 0, "connection_writers": 0,
		"connection_channels": 0, "connection_other": 0, "queue_procs": 0, "queue_slave_procs": 0, "plugins": 0, "mnesia": 0, "msg_index": 0,
		"mgmt_db": 0, "metrics": 0, "code": 0, "atom": 0, "other_ets": 0, "quorum_queue_procs": 0, "quorum_queue_dlx_procs": 0, "quorum_ets": 0, "stream_queue_procs": 0,
		"stream_queue_replica_reader_procs": 0, "stream_queue_coordinator_procs": 0, "metadata_store": 0, "metadata_store_ets": 0,
	}
}

// memoryAnswer applies of to the status of the node in the path, or responds with "not_available" if that node does not answer.
func (r *request) memoryAnswer(of func(admin.NodeStatus) any) (any, error) {
	n, statuses, err := r.findNode()
	if err != nil {
		return nil, err
	}
	var found any = "not_available"
	if s, ok := statuses[n.Name]; ok {
		found = of(s)
	}
	return map[string]any{"memory": found}, nil
}

func (r *request) getMemory() (any, error) {
	return r.memoryAnswer(func(s admin.NodeStatus) any { return memoryOf(s) })
}

// getRelativeMemory gives each category as its part of the whole in percent, rounded up.
func (r *request) getRelativeMemory() (any, error) {
	return r.memoryAnswer(func(s admin.NodeStatus) any {
		parts := map[string]int{"total": 100}
		whole := max(s.MemoryTotal, 1)
		for name, bytes := range memoryOf(s) {
			switch bytes := bytes.(type) {
			case uint64:
				parts[name] = int((100*bytes + whole - 1) / whole)
			case int:
				parts[name] = 0
			}
		}
		return parts
	})
}

func (r *request) listFeatureFlags() (any, error) {
	type flag struct {
		Name       string `json:"name"`
		State      string `json:"state"`
		Stability  string `json:"stability"`
		Desc       string `json:"desc"`
		DocURL     string `json:"doc_url"`
		ProvidedBy string `json:"provided_by"`
	}
	cluster, err := admin.ClusterStatus.Ask(r.Context(), r.node(), admin.None{})
	if err != nil {
		return nil, err
	}
	var all []flag
	for _, f := range cluster.FeatureFlags {
		all = append(all, flag{Name: f.Name, State: f.State, Stability: f.Stability, Desc: f.Description, ProvidedBy: "rabbit"})
	}
	return list[flag]{all: all}, nil
}

func (r *request) enableFeatureFlag() (any, error) {
	err := admin.EnableFeature.Do(r.Context(), r.node(), admin.ObjectName{Name: r.path["flag"]})
	if admin.CodeOf(err) == admin.CodeNotFound || r.path["flag"] == "all" {
		return nil, badRequest("unsupported")
	}
	return done, err
}

func (r *request) getClusterName() (any, error) {
	cluster, err := admin.ClusterStatus.Ask(r.Context(), r.node(), admin.None{})
	return map[string]string{"name": cluster.ClusterName}, err
}

func (r *request) setClusterName() (any, error) {
	b, err := r.body()
	if err == nil {
		err = b.requireKeys("name")
	}
	if err == nil {
		_, err = b.text("name")
	}
	if err != nil {
		return nil, err
	}
	return done, admin.SetGlobalParameter.Do(r.Context(), r.node(), info.Parameter{Name: "cluster_name", Value: info.JSON(b["name"])})
}

// rebalance starts spreading the queue masters over the nodes, which continues after the response.
func (r *request) rebalance() (any, error) {
	run := func(ctx context.Context) error {
		_, err := admin.Rebalance.All(ctx, r.node(), admin.RebalanceRequest{})
		return err
	}
	if r.wantsReport() {
		return r.beginAndReportMoves("rebalancing of masters", run)
	}
	r.api.inBackground(func(ctx context.Context) {
		if err := run(admin.WithActor(ctx, admin.Actor(r.Context()))); err != nil {
			r.api.log.Warn("rebalancing of masters failed", "error", err)
		}
	})
	return done, nil
}
