package probe

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/clients"
	"warren/dataplane/broker/config"
	"warren/dataplane/broker/host/alarms"
	"warren/dataplane/door/amqp"
	"warren/metadata/state"
)

// Status describes this node: its state, listeners, limits, use of resources, and alarms.
func (p *Prober) Status(context.Context, admin.None) (admin.NodeStatus, error) {
	now, used := p.serviceState(), p.cfg.Machine.Usage()
	s := admin.NodeStatus{
		Name: p.cfg.Node, Version: p.cfg.Version, RabbitMQ: p.RabbitVersion(), GoVersion: runtime.Version(),
		OS: runtime.GOOS + "/" + runtime.GOARCH, PID: used.PID, Uptime: p.n.Uptime(),
		Running: now.Running, State: now.State, Waiting: now.Waiting, Maintenance: now.Maintenance,
		Suspended: now.Suspended, Witness: now.Witness, Forming: now.State == "starting" && p.n.StartedEmpty(),
		Plugins: p.n.Plugins(), ClosedPorts: p.closedPorts(), ClosedHTTPPorts: p.web.ClosedPorts(),
		QueueLimit: p.cfg.Config.Replication.MaxQueues(),
		DataDir:    p.cfg.DataDir, RaftDir: filepath.Join(p.cfg.DataDir, "raft"),
		MemoryBreakdown: []admin.MemoryShare{
			{Name: "heap_in_use", Bytes: used.HeapInUse}, {Name: "heap_idle", Bytes: used.HeapIdle},
			{Name: "stacks", Bytes: used.Stacks}, {Name: "runtime", Bytes: used.Runtime},
		},
		Processors: used.Processors, UnreachableAfter: p.cfg.Config.Timing.UnreachableAfter,
		AuthMechanisms: p.cfg.Config.AuthMechanisms,
		Goroutines:     used.Goroutines, Listeners: p.Listeners(),
	}
	s.ConfigFiles, s.Knowledge = p.cfg.ConfigFiles, p.Visibility()
	s.LogFiles, s.MQTT = p.cfg.LogFiles, p.mqttStatus()
	s.GuardsKeyFiles = p.cfg.Config.Auth.GuardKeyFiles
	s.DataNotes, s.DataMisplaced = p.cfg.DataNotes, p.cfg.DataMisplaced
	if p.cfg.LogFaults != nil {
		s.LogFaults = p.cfg.LogFaults()
	}
	s.Connections, s.Clients = p.connections()
	s.LimitedConnections, s.LimitedUsers = p.limitedConnections(), p.limitedUsers()
	p.n.View(func(st *state.State) {
		s.VHosts, s.Queues = uint64(len(st.Vhosts())), uint64(len(st.Queues()))
	})
	s.FilesUsed, s.SocketsUsed = used.Files, used.Sockets
	s.FilesLimit, s.SocketsLimit = used.FileLimit, clients.DescriptorsOf(used.FileLimit)
	r, err := p.n.Alarms.Resources()
	if err != nil {
		return s, err
	}
	memory, _ := p.n.Alarms.Limits()
	s.MemoryTotal, s.MemoryLimit, s.MemoryLimitSetting = r.Memory, r.MemoryLimit, describeMemoryLimit(memory)
	s.MemoryPlan = memoryPlan(p.n.Alarms.Plan())
	s.DiskFree, s.DiskFreeLimit, s.DiskReclaimable = r.DiskFree, r.DiskFreeLimit, r.DiskReclaimable
	if r.DiskUnmeasured != nil {
		s.DiskFree = 0
		s.DiskUnmeasured, _, _ = strings.Cut(r.DiskUnmeasured.Error(), "\n")
	} else {
		s.DiskFilling = p.diskFilling(r.DiskFreeLimit)
		s.Kept = &admin.Kept{
			RemovedMessages: uint64(r.Kept.Removed.Messages), RemovedBytes: uint64(r.Kept.Removed.MessageBytes),
			DeletedQueueBytes: uint64(r.Kept.DeletedQueueBytes), DiskBytes: uint64(r.Kept.Bytes()),
		}
	}
	for _, alarm := range p.n.Alarms.List() {
		if alarm.Node == p.cfg.Node {
			described := DescribeAlarm(alarm)
			s.Alarms, s.AlarmResources = append(s.Alarms, described.Text), append(s.AlarmResources, described.Resource)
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

// serviceState is the part of the status that says whether the node is in service. A node in maintenance counts as running unless it is
// paused. A node that waits for a step of an upgrade is shown as starting, not as paused.
func (p *Prober) serviceState() admin.NodeStatus {
	s := admin.NodeStatus{
		Running: p.n.Ready() || p.n.Maintenance.Active() && p.n.PauseReason() == "", State: "running",
		Maintenance: p.n.Maintenance.Active(), Suspended: p.suspended(), Witness: p.cfg.Config.Witness,
	}
	switch {
	case p.n.PauseReason() != "" && p.n.UpgradeStep() == "":
		s.State = "paused"
	case !s.Running:
		s.State, s.Waiting = "starting", p.n.WaitReason()
	}
	return s
}

// RabbitVersion returns the version of RabbitMQ that the node announces to clients.
func (p *Prober) RabbitVersion() string {
	return cmp.Or(p.cfg.Config.Product.Version, amqp.DefaultProduct().Version)
}

// connections counts all connections to this node, and those of clients. The others are made by the node's own shovels, federation links
// and HTTP API.
func (p *Prober) connections() (all uint64, clients *uint64) {
	clients = new(uint64)
	s := p.n.Clients.Server()
	if s == nil {
		return 0, clients
	}
	for _, c := range s.Connections() {
		all++
		if !c.User.System && !c.User.ByHTTP {
			*clients++
		}
	}
	return all, clients
}

func describeMemoryLimit(l config.Limit) string {
	if l.Absolute > 0 {
		return strconv.FormatUint(l.Absolute, 10)
	}
	return fmt.Sprintf("%v of available memory", l.Relative)
}

// DescribeAlarm returns an alarm's text in RabbitMQ's words, and the name of its resource for programs.
func DescribeAlarm(a alarms.Alarm) info.Alarm {
	resource := info.ResourceDisk
	if a.Resource == alarms.MemoryName {
		resource = info.ResourceMemory
	}
	return info.Alarm{Node: a.Node, Text: fmt.Sprintf("%s alarm on node %s", a.Resource, a.Node), Resource: resource}
}

func (p *Prober) mqttStatus() admin.MQTTStatus {
	c := &p.cfg.Config.MQTT
	s := admin.MQTTStatus{
		SessionLimit: c.SessionLimit, RetainedLimit: c.RetainedLimit, RetainedBytes: c.RetainedBytes,
		Dropped: p.n.DroppedQoS0.Load(),
	}
	if s.Dropped > 0 {
		s.SinceDropped = time.Since(time.UnixMilli(p.n.LastDroppedQoS0.Load()))
	}
	p.n.View(func(st *state.State) { s.SessionQueues = st.SessionQueueCount() })
	return s
}

// limitedUsers counts the connections and channels on this node of each user who has limits.
func (p *Prober) limitedUsers() map[string]admin.UserConnectionCounts {
	var limits []*state.Limits
	p.n.View(func(s *state.State) { limits = s.AllUserLimits() })
	server := p.n.Clients.Server()
	if len(limits) == 0 || server == nil {
		return nil
	}
	all := map[string]admin.UserConnectionCounts{}
	for _, l := range limits {
		if connections, channels := server.UserCounts(l.Owner); connections > 0 {
			all[l.Owner] = admin.UserConnectionCounts{Connections: connections, Channels: channels}
		}
	}
	return all
}

// limitedConnections counts the connections on this node of each virtual host that has max-connections.
func (p *Prober) limitedConnections() map[string]int64 {
	var counts map[string]int64
	p.n.View(func(s *state.State) { counts = ConnectionLimits(s) })
	server := p.n.Clients.Server()
	if len(counts) == 0 || server == nil {
		return nil
	}
	for vhost := range counts {
		counts[vhost] = 0
	}
	for _, c := range server.Connections() {
		if _, limited := counts[c.VHost]; limited {
			counts[c.VHost]++
		}
	}
	return counts
}

// ConnectionLimits are the max-connections of the virtual hosts that have one.
func ConnectionLimits(s *state.State) map[string]int64 {
	limits := map[string]int64{}
	for _, v := range s.Vhosts() {
		if limit, limited := s.VhostLimits(v.Name).Get(state.LimitConnections); limited {
			limits[v.Name] = limit
		}
	}
	return limits
}
