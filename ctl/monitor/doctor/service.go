package doctor

import (
	"fmt"
	"maps"
	"slices"

	"warren/ctl/admin"
	"warren/ctl/monitor/health"
	"warren/dataplane/base/info"
)

// This file has the checks for whether new clients are served: by each node and port, by the login services, and within the limits on
// connections and queues. A refusal is a reason for which a node turns new clients away.
const descriptorsCure = "Raise the limit (LimitNOFILE in the systemd unit) and restart the node, or close connections."

var refusalCures = map[string]string{
	admin.RefusalDescriptors: descriptorsCure,
	admin.RefusalLogins:      "Find in its log the clients that connect and do not log in, and stop them.",
	admin.RefusalConnections: "Close connections, or raise connection_max and restart the node.",
	admin.RefusalMemory:      "Close connections, or give the node more memory; 'rabbitmq-diagnostics memory_breakdown' shows its use.",
	admin.RefusalChannels:    "Close connections that have many channels, or raise channel_max_per_node and restart the node.",
	admin.RefusalCertificate: "Replace the files. New connections use them without a restart.",
	admin.RefusalPortFull:    "Close connections, or raise that limit and restart the node.",
	admin.RefusalDefault:     "Create it, or name one that exists and restart the node.",
}

func (e *examination) refuses(node, kind string) bool {
	return slices.ContainsFunc(e.Reports[node].Refusals, func(r admin.Refusal) bool { return r.Kind == kind })
}

// coversVHost says whether the examination covers a virtual host. A Limited examination covers only VHosts, and its findings omit paths and
// addresses.
func (e *examination) coversVHost(vhost string) bool {
	return !e.Limited || slices.Contains(e.VHosts, vhost)
}

// withOwnFinding are the kinds of refusals that checkPorts and checkRefusals skip, because other findings report them.
var withOwnFinding = []string{admin.RefusalState, admin.RefusalSealed, admin.RefusalDisk, admin.RefusalLoginService}

// checkPorts finds the ports that turn clients away, unless the same refusal is already reported for the whole node. A report's Prospects
// say for each port whether a new client would be served there. An intended refusal, such as that of a suspended listener, is skipped.
func (e *examination) checkPorts() {
	for _, n := range e.Cluster.Nodes {
		report := e.Reports[n.Name]
		for _, p := range report.Prospects {
			told := slices.ContainsFunc(report.Prospects, func(other admin.PortReadiness) bool { // several ports may have the same refusal
				return other.Refusal == p.Refusal && slices.Contains(report.Refusals, health.RefusalOfNode(other))
			})
			if r := p.Refusal; r.Kind == "" || told || !r.IsFault() || slices.Contains(withOwnFinding, r.Kind) {
				continue
			}
			f := e.refusal(n.Name, p.Refusal)
			f.Summary = fmt.Sprintf("%s turns new clients away at port %d (%s)", n.Name, p.Port, p.Protocol)
			if p.Partly {
				f.Severity, f.Cause = admin.SeverityWarning, f.Cause+" Clients that choose another virtual host are served."
			}
			e.add(f)
		}
	}
}

// checkRefusals finds the nodes that run, are in service, and turn clients away all the same.
func (e *examination) checkRefusals() {
	for _, n := range e.Cluster.Nodes {
		report := e.Reports[n.Name]
		for _, r := range report.Refusals {
			if !slices.Contains(withOwnFinding, r.Kind) && (r.VHost == "" || e.coversVHost(r.VHost)) {
				e.add(e.refusal(n.Name, r))
			}
		}
		// The warning comes when four fifths of the file descriptors up to which the node takes clients are in use.
		if s := report.Status; s.SocketsLimit > 0 && s.FilesUsed > s.SocketsLimit/5*4 && !e.refuses(n.Name, admin.RefusalDescriptors) {
			e.add(admin.Finding{
				Kind: "clients_refused", Severity: admin.SeverityWarning, Node: n.Name, Summary: n.Name + " will soon turn new clients away",
				Cause:  fmt.Sprintf("It uses %d file descriptors, and takes clients up to %d.", s.FilesUsed, s.SocketsLimit),
				Remedy: descriptorsCure, Command: e.listConnections(),
			})
		}
	}
}

func (e *examination) listConnections() string {
	return e.ctl("list_connections", "node", "vhost", "user", "peer_host", "channels")
}

// refusal returns the finding for one reason for which a node turns new clients away.
func (e *examination) refusal(node string, r admin.Refusal) admin.Finding {
	f := admin.Finding{
		Kind: "clients_refused", Severity: admin.SeverityCritical, Node: node, Summary: node + " turns new clients away",
		Cause: "The node runs, but " + r.Text + ".", Remedy: refusalCures[r.Kind], Command: e.listConnections(),
	}
	switch r.Kind {
	case admin.RefusalCertificate:
		f.Command = Command("rabbitmq-diagnostics", node, "certificates")
	case admin.RefusalDefault:
		f.Command = Command("rabbitmq-diagnostics", node, "environment")
	case admin.RefusalAdoption:
		f.Kind, f.Summary = "adoption_refusing", fmt.Sprintf("%s refuses the clients of vhost '%s'", node, r.VHost)
		f.Remedy = "Bring the old cluster back, name its nodes with 'warren adopt start', or switch with --force."
		f.Command = Command("rabbitmqctl", node, "adopt", "status")
	case admin.RefusalNoListener:
		f.Kind, f.Severity, f.Summary = "no_listener", admin.SeverityNote, node+" takes no clients"
		f.Remedy = "If it is meant to, set listeners.tcp or listeners.ssl and restart it."
		f.Command = Command("rabbitmq-diagnostics", node, "listeners")
	case admin.RefusalClosed:
		f.Kind, f.Severity, f.Summary = "node_suspended", admin.SeverityWarning, node+" takes no new connections"
		f.Remedy = "If an operator has run suspend_listeners, open its listeners again. Otherwise look at connection_max and at firewalls."
		f.Command = Command("rabbitmqctl", node, "resume_listeners")
	}
	return f
}

// checkConnectionLimits finds the virtual hosts that have reached max-connections. That limit applies to all nodes together.
func (e *examination) checkConnectionLimits() {
	for _, vhost := range slices.Sorted(maps.Keys(e.ConnectionLimits)) {
		open, limit := int64(0), e.ConnectionLimits[vhost]
		for _, report := range e.Reports {
			open += report.Status.LimitedConnections[vhost]
		}
		if limit < 0 || open < limit || !e.coversVHost(vhost) {
			continue
		}
		f := admin.Finding{
			Kind: "vhost_full", Severity: admin.SeverityCritical, Summary: fmt.Sprintf("Vhost '%s' takes no new connections", vhost),
			Cause:  fmt.Sprintf("It has %d connections, and its max-connections is %d.", open, limit),
			Remedy: "Close connections, or raise the limit with set_vhost_limits.", Command: e.ctl("list_vhost_limits", "-p", vhost),
		}
		if limit == 0 { // an operator has closed it, as with suspend_listeners
			f.Severity = admin.SeverityWarning
		}
		e.add(f)
	}
}

// checkLoginServices finds the services of auth_backends that a node cannot use. A service that no node can use is reported only once.
func (e *examination) checkLoginServices() {
	told := map[string]bool{}
	for _, n := range e.Cluster.Nodes {
		for _, fault := range e.Reports[n.Name].LoginFaults {
			if told[fault.Service] {
				continue
			}
			f := admin.Finding{
				Kind: "login_service", Severity: admin.SeverityCritical, Node: n.Name,
				Summary: n.Name + " cannot use its login service (" + fault.Service + ")",
				Cause: "The users of that service can log in only from the cache. Connected ones keep their permissions " +
					"for warren.auth_outage_grace.",
				Remedy:  "Bring the service back, or fix the network or the settings for it. The node notices that by itself.",
				Command: Command("rabbitmq-diagnostics", n.Name, "log_tail"),
			}
			told[fault.Service] = e.allNodesHaveFault(fault)
			if told[fault.Service] {
				f.Summary = "No node can use the login service (" + fault.Service + ")"
			}
			if !fault.Refuses { // users can still log in, as with an issuer's cached keys
				f.Severity = admin.SeverityWarning
				f.Cause = "Tokens are checked with the keys that the node knows, and those with a new key are refused."
			}
			if !e.Limited { // the error has addresses
				f.Cause += " The node says: " + sanitiseError(fault.Text) + "."
			}
			e.add(f)
		}
	}
}

// allNodesHaveFault says whether there are several nodes for clients, and all have a fault of the same service.
func (e *examination) allNodesHaveFault(fault admin.LoginFault) bool {
	alike := func(f admin.LoginFault) bool { return f.Service == fault.Service && f.Refuses == fault.Refuses }
	serving := e.nodesThat(func(n info.Node) bool { return !n.Witness && e.answers(n) })
	return len(serving) > 1 &&
		!slices.ContainsFunc(serving, func(node string) bool { return !slices.ContainsFunc(e.Reports[node].LoginFaults, alike) })
}

// checkUsersExist finds a cluster into which nobody can log in.
func (e *examination) checkUsersExist() {
	if e.NoUsers && !e.Cluster.Knowledge.Stale {
		e.add(admin.Finding{
			Kind: "no_users", Severity: admin.SeverityCritical, Summary: "Nobody can log in",
			Cause:  "The cluster has no user. With load_definitions, a new cluster has only the users that are defined there.",
			Remedy: "Add a user, and give it permissions.", Command: e.ctl("add_user", "NAME"),
		})
	}
}

// queueCeiling is a limit on the queues of the cluster. kind is the kind of its finding, what names the counted queues, key is the
// configuration key, and cure begins the advice. count is the present number of such queues.
type queueCeiling struct {
	kind, what, key, cure string
	count                 int
	limit                 func(*admin.NodeStatus) int // 0: none, or unknown
}

func (e *examination) checkQueueLimit() {
	e.checkQueueCeiling(queueCeiling{
		kind: "queue_limit", what: "queues", key: "cluster_queue_limit", cure: "Delete queues", count: e.QueueCount,
		limit: func(s *admin.NodeStatus) int { return s.QueueLimit },
	})
}

// checkQueueCeiling reports a cluster that has reached a limit on its queues, or nearly. The setting of the metadata leader applies, and any node
// may become leader, so the lowest setting is used.
func (e *examination) checkQueueCeiling(c queueCeiling) {
	lowest, highest := 0, 0
	for _, report := range e.Reports {
		limit := c.limit(&report.Status)
		highest = max(highest, limit)
		if limit > 0 && (lowest == 0 || limit < lowest) {
			lowest = limit
		}
	}
	if lowest == 0 || !isNearLimit(int64(c.count), int64(lowest)) {
		return
	}
	f := admin.Finding{
		Kind: c.kind, Severity: admin.SeverityNote, Summary: "The cluster will soon refuse new " + c.what,
		Cause:   fmt.Sprintf("It has %d %s, and %s is %d.", c.count, c.what, c.key, lowest),
		Remedy:  c.cure + ", or raise " + c.key + " on all nodes and restart them one by one.",
		Command: e.ctl("list_queues", "name", "consumers", "messages"),
	}
	switch refuses := "The cluster refuses new " + c.what; {
	case c.count >= highest:
		f.Severity, f.Summary = admin.SeverityCritical, refuses
	case c.count >= lowest:
		f.Severity, f.Summary = admin.SeverityWarning, refuses+" while the node with the lowest limit leads"
	}
	if e.Limited {
		f.Cause = "Its " + c.what + " are limited by " + c.key + "."
	}
	e.add(f)
}

// isNearLimit says whether a count has reached nine tenths of its limit.
func isNearLimit(count, limit int64) bool { return count >= limit-limit/10 }
