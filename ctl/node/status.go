package node

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"

	"warren/ctl/admin"
	"warren/dataplane/amqp"
	"warren/dataplane/broker/alarms"
	"warren/dataplane/broker/clients"
	"warren/dataplane/broker/config"
	"warren/dataplane/info"
	"warren/metadata/raftstore"
	"warren/metadata/state"
)

func (a *adapter) status(context.Context, admin.None) (admin.NodeStatus, error) {
	now, used := a.serviceState(), a.cfg.Machine.Usage()
	s := admin.NodeStatus{
		Name: a.cfg.Node, Version: a.cfg.Version, RabbitMQ: a.rabbitVersion(), GoVersion: runtime.Version(), OS: runtime.GOOS + "/" + runtime.GOARCH,
		PID: used.PID, Uptime: a.n.Uptime(),
		Running: now.Running, State: now.State, Waiting: now.Waiting, Maintenance: now.Maintenance, Suspended: now.Suspended, Witness: now.Witness,
		Plugins: a.n.Plugins(), ClosedPorts: a.closedPorts(), ClosedHTTPPorts: a.web.closedPorts(),
		QueueLimit: a.cfg.Config.Replication.MaxQueues(),
		DataDir:    a.cfg.DataDir, RaftDir: filepath.Join(a.cfg.DataDir, "raft"),
		MemoryBreakdown: []admin.MemoryShare{
			{Name: "heap_in_use", Bytes: used.HeapInUse}, {Name: "heap_idle", Bytes: used.HeapIdle},
			{Name: "stacks", Bytes: used.Stacks}, {Name: "runtime", Bytes: used.Runtime},
		},
		Processors: used.Processors, UnreachableAfter: a.cfg.Config.Timing.UnreachableAfter, AuthMechanisms: a.cfg.Config.AuthMechanisms,
		Goroutines: used.Goroutines, Connections: a.connections(), Listeners: a.listeners(),
	}
	s.ConfigFiles, s.Knowledge = a.cfg.ConfigFiles, a.knowledge()
	s.LogFiles, s.MQTT = a.cfg.LogFiles, a.mqttStatus()
	if a.cfg.LogFaults != nil {
		s.LogFaults = a.cfg.LogFaults()
	}
	s.LimitedConnections, s.LimitedUsers = a.limitedConnections(), a.limitedUsers()
	a.n.View(func(st *state.State) {
		s.VHosts, s.Queues = uint64(len(st.Vhosts())), uint64(len(st.Queues()))
	})
	s.FilesUsed, s.SocketsUsed = used.Files, used.Sockets
	s.FilesLimit, s.SocketsLimit = used.FileLimit, clients.DescriptorsOf(used.FileLimit)
	r, err := a.n.Alarms.Resources()
	if err != nil {
		return s, err
	}
	memory, _ := a.n.Alarms.Limits()
	s.MemoryTotal, s.MemoryLimit, s.MemoryLimitSetting = r.Memory, r.MemoryLimit, setting(memory)
	s.MemoryPlan = memoryPlan(a.n.Alarms.Plan(r.Bodies))
	s.DiskFree, s.DiskFreeLimit = r.DiskFree, r.DiskFreeLimit
	if r.DiskUnmeasured != nil {
		s.DiskFree = 0
		s.DiskUnmeasured, _, _ = strings.Cut(r.DiskUnmeasured.Error(), "\n")
	} else if a.web != nil {
		s.DiskFilling = a.web.disk.forecast(r.DiskFreeLimit)
	}
	for _, alarm := range a.n.Alarms.List() {
		if alarm.Node == a.cfg.Node {
			s.Alarms = append(s.Alarms, alarmText(alarm))
			s.AlarmResources = append(s.AlarmResources, map[string]string{"Memory": "memory", "Free disk space": "disk"}[alarm.Resource])
		}
	}
	return s, nil
}

func memoryPlan(p alarms.Plan) *admin.MemoryPlan {
	out := &admin.MemoryPlan{Spooled: uint64(p.Spooled), AdmissionLimit: p.AdmissionLimit, Refused: p.Refused}
	if p.SpoolFault != nil {
		out.SpoolFault = p.SpoolFault.Error()
	}
	for _, pool := range p.Pools {
		out.Pools = append(out.Pools, admin.MemoryPool{
			Name: pool.Name, Used: uint64(pool.Used), Limit: uint64(pool.Limit), Waiting: pool.Waiting,
			Waiters: append([]string{}, pool.Waiters...),
		})
	}
	return out
}

// serviceState is the part of the status that says whether the node is in service.
func (a *adapter) serviceState() admin.NodeStatus {
	s := admin.NodeStatus{
		Running: a.n.Ready() || a.n.Maintenance.Active() && a.n.Paused() == "", State: "running",
		Maintenance: a.n.Maintenance.Active(), Suspended: a.suspended(), Witness: a.cfg.Config.Witness,
	}
	switch {
	case a.n.Paused() != "":
		s.State = "paused"
	case !s.Running:
		s.State, s.Waiting = "starting", a.n.Waiting()
	}
	return s
}

// rabbitVersion is the version of RabbitMQ that clients are told.
func (a *adapter) rabbitVersion() string {
	return cmp.Or(a.cfg.Config.Product.Version, amqp.DefaultProduct().Version)
}

// connections is how many clients are connected to this node.
func (a *adapter) connections() uint64 {
	s := a.n.Clients.Server()
	if s == nil {
		return 0
	}
	return uint64(len(s.Connections()))
}

func setting(l config.Limit) string {
	if l.Absolute > 0 {
		return strconv.FormatUint(l.Absolute, 10)
	}
	return fmt.Sprintf("%v of available memory", l.Relative)
}

// alarmText is RabbitMQ's line for an alarm.
func alarmText(a alarms.Alarm) string { return fmt.Sprintf("%s alarm on node %s", a.Resource, a.Node) }

// clusterStatus: It answers from what this node knows, with or without a leader.
func (a *adapter) clusterStatus(context.Context, admin.None) (admin.Cluster, error) {
	members, err := a.n.Members()
	if err != nil {
		return admin.Cluster{}, fmt.Errorf("read the members of the metadata group: %w", err)
	}
	leader, knowledge := a.n.Leader(), a.knowledge()
	if unreachable(knowledge, leader) {
		leader = ""
	}
	s := admin.Cluster{FeatureFlags: a.featureFlags(), Node: a.cfg.Node, HasLeader: leader != "", Paused: a.n.Paused(), Waiting: a.n.Waiting(), Listeners: a.listeners()}
	s.Knowledge = knowledge
	a.n.View(func(st *state.State) {
		s.ClusterName = st.ClusterName()
		for _, m := range members {
			n, ok := st.Node(m.Name)
			if !ok {
				n = &state.Node{Name: m.Name, Addresses: state.Addresses{Internode: m.Addr}, Status: state.NodeDown}
			}
			about := nodeInfo(n, m, leader)
			about.Status = a.statusOf(n, knowledge)
			if !ok && (m.Name == a.cfg.Node || a.n.Hears(m.Name)) { // it runs, but has no record yet
				about.Status = "starting"
			}
			s.Nodes = append(s.Nodes, about)
			if about.Running() && m.Name != a.cfg.Node {
				s.Listeners = append(s.Listeners, remoteListeners(n)...)
			}
		}
	})
	for _, alarm := range a.n.Alarms.List() {
		s.Alarms = append(s.Alarms, info.NodeText{Node: alarm.Node, Text: alarmText(alarm)})
	}
	for _, silence := range knowledge.Unreachable {
		s.Unreachable = append(s.Unreachable, info.NodeText{Node: silence.Node, Text: "no answer for " + admin.Span(silence.For)})
	}
	return s, nil
}

func nodeInfo(n *state.Node, m raftstore.Member, leader string) info.Node {
	return info.Node{
		Name: n.Name, Address: n.Addresses.Internode, Version: n.Versions.Software, Status: n.Status.String(),
		Incarnation: n.Incarnation, Voter: m.Voter, Witness: n.Witness, Leader: n.Name == leader, Zone: n.Zone,
	}
}
