package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/monitor/health"
	"warren/ctl/monitor/why"
	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/info"
	"warren/metadata/forecast"
)

// This file has the doctor's checks of nodes: the majority, absent and paused nodes, links, disks, alarms and ports. e.Reports has the
// report of each node that answers. Of the other members, e.EmptyNodes run with an empty disk, e.NodesInOtherCluster belong to another
// cluster now, and e.Unlinked run without a link to the examining node. With e.Limited, findings omit paths and addresses. e.start and
// e.ctl build the command lines that findings suggest.

// askOthers is advice for a node without a majority, whose list of voters may be out of date.
const askOthers = "If this lasts, run 'warren doctor' on each other node: one that stopped later knows more, and says whether 'warren recover' is needed."

func (e *examination) nodesThat(are func(info.Node) bool) (names []string) {
	for _, n := range e.Cluster.Nodes {
		if are(n) {
			names = append(names, n.Name)
		}
	}
	return names
}

// answers reports whether a node has sent its report.
func (e *examination) answers(n info.Node) bool {
	_, ok := e.Reports[n.Name]
	return ok
}

// checkMajority checks that the examining node has a Raft majority, that some node serves clients, and that the majority would survive the
// failure of a node or zone.
func (e *examination) checkMajority() {
	if k := e.Cluster.Knowledge; k.Cause != "" {
		e.paused(e.Cluster.Node, k)
		return
	}
	if e.Cluster.Knowledge.Stale || !e.Cluster.HasLeader {
		e.reportLostMajority()
		return
	}
	if len(e.nodesThat(e.serves)) == 0 && !e.Seal.IsSet() {
		e.reportNoService()
	}
	outlook := e.Outlook
	outlook.Queues = nil // only the majority is to be forecast
	if !e.endangeredMajority(outlook) {
		e.zones(outlook)
	}
}

// reportNoService reports that no node serves clients, and suggests a command that may put one back into service.
func (e *examination) reportNoService() {
	f := admin.Finding{
		Kind: "no_service", Severity: admin.SeverityCritical, Summary: "No node serves clients",
		Cause:  "Every node for queues is down, starting, in maintenance, not listening, or turns clients away.",
		Remedy: "Put one of them back into service.",
	}
	for _, node := range e.nodesThat(func(n info.Node) bool { return !n.Witness }) {
		switch status := e.Reports[node].Status; {
		case status.Maintenance:
			f.Command = Command("rabbitmq-upgrade", node, "revive")
		case status.Suspended, e.refuses(node, admin.RefusalClosed):
			f.Command = Command("rabbitmqctl", node, "resume_listeners")
		case (len(e.Reports[node].Refusals) > 0 || e.Reports[node].DiskFault != "") && f.Command == "":
			f.Command = Command("rabbitmq-diagnostics", node, "status")
		}
	}
	f.Command = cmp.Or(f.Command, e.start(e.absentNodes()...), e.ctl("cluster_status"))
	e.add(f)
}

// serves says whether a node may be serving at least some clients. A node without a report counts as not running. Refusals that concern one
// virtual host, the disk or a login service do not count, because they have their own findings.
func (e *examination) serves(n info.Node) bool {
	report := e.Reports[n.Name]
	all := slices.Concat(health.RefusalsOfState(report.Status), report.Refusals)
	return !n.Witness && !slices.ContainsFunc(all, func(r admin.Refusal) bool {
		return r.VHost == "" && r.Kind != admin.RefusalDisk && r.Kind != admin.RefusalLoginService
	})
}

// reportLostMajority reports that the examining node has no majority, with the remedy for the most likely cause. The usual remedy is to
// start the missing voters. The last resort is a recovery, which makes this node a cluster of its own and gives up the data of all others,
// so the finding suggests only its dry run.
func (e *examination) reportLostMajority() {
	missing := e.nodesThat(func(n info.Node) bool { return n.Voter && !e.answers(n) && !slices.Contains(e.EmptyNodes, n.Name) })
	f := admin.Finding{
		Kind: "no_majority", Severity: admin.SeverityCritical, Node: e.Cluster.Node, Command: e.start(missing...),
		Summary: e.Cluster.Node + " has no majority, and serves no clients",
		Cause:   fmt.Sprintf("It reaches %d of %d voters, and needs %d. ", e.Votes.Up, e.Votes.Voters, e.Votes.Needed()),
		Remedy:  "Start " + strings.Join(missing, " or ") + ", or fix the network to them; nothing else is needed.",
	}
	recover := e.RecoverCommand + " --dry-run"

	for _, node := range slices.Concat(missing, e.EmptyNodes) {
		recover += " --lost " + why.Quote(node)
	}
	stop := "this node"
	for _, node := range e.nodesThat(func(n info.Node) bool { return n.Name != e.Cluster.Node }) {
		if !slices.Contains(missing, node) && !slices.Contains(e.EmptyNodes, node) { // a recovery gives up all nodes but this one
			recover += " --lost " + why.Quote(node)
			stop += " and " + node

		}
	}
	unlinked := e.nodesThat(func(n info.Node) bool { return n.Voter && e.Unlinked[n.Name] != nil })
	emptied := e.nodesThat(func(n info.Node) bool { return n.Voter && slices.Contains(e.EmptyNodes, n.Name) })
	switch {
	case len(emptied) > 0 && e.Votes.Voters-len(emptied) < e.Votes.Needed(): // the voters with data can never be a majority
		f.Cause += strings.Join(emptied, " and ") + " run with empty disks, which have no votes. "
		f.Remedy, f.Command = "If their disks are lost for good, stop "+stop+", and see what a recovery would cost.", recover
	case !e.Votes.Majority() && len(unlinked) > 0:
		f.Cause += "The handshake with " + strings.Join(unlinked, " and ") + " fails. "
		f.Remedy, f.Command = cureOfHandshakes+" Start the nodes that do not run.", "warren check-config"
	case e.Cluster.Waiting != "":
		f.Cause, f.Remedy, f.Command = "It waits because "+e.Cluster.Waiting+". ", "Do what the cause names. "+askOthers, e.ctl("cluster_status")
	case len(e.EmptyNodes) > 0 && (e.Votes.Majority() || len(missing) == 0):
		f.Cause = "The disk of " + strings.Join(e.EmptyNodes, " and of ") + " is empty. If that node was the last to stop, it had the only vote. "
		f.Remedy = askOthers + " A recovery belongs on the node that stopped last of those that have their data."
		f.Command = e.ctl("cluster_status")
	case e.Votes.Majority() || len(missing) == 0:
		f.Summary, f.Cause = e.Cluster.Node+" is not in touch with a leader of the cluster", "An election is under way, or the node is starting. "
		f.Remedy, f.Command = "If this lasts for more than a few seconds, check the network between the nodes.", e.ctl("cluster_status")
	default:
		e.toStart = missing
		f.Remedy += " Only if their disks are lost for good, stop " + stop + ", and see what a recovery would cost: " + recover
	}
	f.Cause = strings.TrimSpace(f.Cause + admin.ClusterVisibility{Stale: e.Cluster.Knowledge.Stale, Age: e.Cluster.Knowledge.Age}.Warning())
	e.add(f)
}

// endangeredMajority adds a finding if the failure of one more voter would cost the majority, and reports whether it has added one.
func (e *examination) endangeredMajority(outlook forecast.Cluster) bool {
	needed := e.nodesThat(func(n info.Node) bool {
		return n.Voter && n.Running() && forecast.Simulate(outlook, forecast.Fail(n.Name)).NoMajority
	})
	if len(needed) == 0 {
		return false
	}
	acting := e.nodesThat(func(n info.Node) bool { // a node that answers may still be paused, or about to stop
		return n.Voter && n.Running() && e.Reports[n.Name].Status.State != "paused" &&
			!slices.Contains(outlook.Silent, n.Name) && !slices.Contains(outlook.Stopping, n.Name)
	})
	f := admin.Finding{
		Kind: "majority_endangered", Severity: admin.SeverityWarning, Summary: "One more failure would pause the whole cluster",
		Cause:  fmt.Sprintf("%d of %d voters are up, and a majority needs %d.", min(e.Votes.Up, len(acting)), e.Votes.Voters, e.Votes.Needed()),
		Remedy: "Bring the missing nodes back before you stop " + strings.Join(needed, " or ") + ".", Command: e.ctl("cluster_status"),
	}
	if absent := e.absentNodes(); len(absent) > 0 {
		f.Command, f.CausedBy = e.start(absent...), "node_down" // shown under the finding about the absent node
	}
	// No node is missing, so the cluster is too small.
	if len(e.nodesThat(info.Node.Running)) == len(e.Cluster.Nodes) && len(acting) >= e.Votes.Voters {
		f.Remedy = "Add a third node. A witness (warren.witness = true) is enough."
		f.Command = "rabbitmqctl -n NEW_NODE join_cluster " + why.Quote(e.Cluster.Node)
	}
	e.add(f)
	return true
}

// zones warns of each zone whose failure would take the majority away.
func (e *examination) zones(outlook forecast.Cluster) {
	var zones []string
	for _, n := range e.Cluster.Nodes {
		if n.Zone == "" || slices.Contains(zones, n.Zone) {
			continue
		}
		zones = append(zones, n.Zone)
		if outcome := forecast.Simulate(outlook, forecast.Fail(outlook.Zone(n.Zone)...)); outcome.NoMajority {
			e.add(admin.Finding{
				Kind: "zone_majority", Severity: admin.SeverityWarning,
				Summary: "The failure of zone " + n.Zone + " would pause the whole cluster",
				Cause:   fmt.Sprintf("Only %d of %d voters are up in other zones.", outcome.Votes.Up, outcome.Votes.Voters),
				Remedy:  "Spread the nodes over three zones, or add a witness in a third one.", Command: e.ctl("cluster_status"),
			})
		}
	}
}

// checkRivalClusters reports the nodes of other clusters that count this node as their member. It skips members of this cluster, which have their own
// finding.
func (e *examination) checkRivalClusters() {
	strangers := slices.DeleteFunc(slices.Clone(e.ForeignCallers), func(name string) bool {
		return slices.ContainsFunc(e.Cluster.Nodes, func(n info.Node) bool { return n.Name == name })
	})
	if len(strangers) == 0 {
		return
	}
	e.add(admin.Finding{
		Kind: "two_clusters", Severity: admin.SeverityWarning, Node: e.Cluster.Node,
		Summary: e.Cluster.Node + " is also a member of the cluster of " + strings.Join(strangers, " and "),
		Cause:   "This cluster was formed from empty disks, or recovered, without those nodes. It lacks what their disks hold.",
		Remedy: "To go on with this cluster, stop those nodes, save their messages with 'warren backup create --from-data', " +
			"start them empty, and restore the messages.",
		Command: "warren doctor -n " + why.Quote(strangers[0]),
	})
}

// nodes reports each member that is absent, paused, starting or out of service, and its network and port faults.
func (e *examination) nodes() {
	for _, n := range e.Cluster.Nodes {
		report, answers := e.Reports[n.Name]
		status := report.Status
		switch {
		case !answers && e.Cluster.Knowledge.Cause != "": // the examining node is paused by a fault of its own, so it cannot judge n
		case !answers && slices.Contains(e.EmptyNodes, n.Name):
			e.add(admin.Finding{
				Kind: "node_starting", Severity: admin.SeverityWarning, Node: n.Name, Summary: n.Name + " runs with an empty disk",
				Cause:  "It has no vote until a majority of the other voters admits it again.",
				Remedy: "Restore the majority; it then joins by itself.", Command: e.ctl("cluster_status"),
			})
		case !answers && slices.Contains(e.NodesInOtherCluster, n.Name):
			e.add(admin.Finding{
				Kind: "node_paused", Severity: admin.SeverityCritical, Node: n.Name, Summary: n.Name + " runs, but in another cluster",
				Cause:   "It was started empty or was recovered, and has data of its own, so it takes no part in this cluster.",
				Remedy:  "Its own doctor says how it rejoins. To keep it apart: " + e.ctl("forget_cluster_node", n.Name),
				Command: "warren doctor -n " + why.Quote(n.Name),
			})
		case !answers && e.Unlinked[n.Name] != nil:
			e.unlinked(n.Name)
		case !answers:
			e.reportAbsentNode(n)
		case e.Cluster.Knowledge.Stale: // the finding about the lost majority covers this
		case status.State == "paused":
			e.paused(n.Name, status.Knowledge)
		case status.Maintenance:
			e.add(admin.Finding{
				Kind: "node_maintenance", Severity: admin.SeverityWarning, Node: n.Name, Summary: n.Name + " is in maintenance",
				Cause:  "An operator has drained it, so it is out of service and gets no new copies.",
				Remedy: "Put it back into service when the work is done.", Command: Command("rabbitmq-upgrade", n.Name, "revive"),
			})
		case status.Suspended:
			e.add(admin.Finding{
				Kind: "node_suspended", Severity: admin.SeverityWarning, Node: n.Name, Summary: n.Name + " takes no new connections",
				Cause:  "An operator has run suspend_listeners.",
				Remedy: "Open its listeners again.", Command: Command("rabbitmqctl", n.Name, "resume_listeners"),
			})
		case report.DiskFault != "": // checkDisksWritable reports this
		case !status.Running || !n.Running():
			e.reportStarting(n, status)
		}
		if answers && !e.Cluster.Knowledge.Stale {
			e.checkPartitions(n, status.Knowledge)
		}
		e.closedPorts(n.Name, status)
		e.reportPartialAnswer(n.Name, report)
	}
}

// reportPartialAnswer reports a running node whose report lacks some sections.
func (e *examination) reportPartialAnswer(node string, report admin.NodeReport) {
	var missing []string
	for _, s := range report.Missing() {
		text := string(s)
		if !e.Limited { // the reason may have paths and addresses
			text += " (" + report.Sections[s].Reason + ")"
		}
		missing = append(missing, text)
	}
	if len(missing) > 0 && report.Status.Running {
		e.add(admin.Finding{
			Kind: "node_down", Severity: admin.SeverityWarning, Node: node, Summary: node + " answers only in part",
			Cause:  "These checks have no result: " + strings.Join(missing, ", ") + ".",
			Remedy: "Look at its load and its log.", Command: Command("rabbitmq-diagnostics", node, "log_tail"),
		})
	}
}

// paused reports a node that runs, but has paused its service. k is that node's view of the cluster.
func (e *examination) paused(node string, k admin.ClusterVisibility) {
	f := admin.Finding{
		Kind: "node_paused", Severity: admin.SeverityCritical, Node: node, Summary: node + " is paused, and serves no clients",
		Cause: "It does not reach a majority of the voters.", Remedy: "Fix the network between it and the other nodes.",
		Command: Command("rabbitmq-diagnostics", node, "log_tail"),
	}
	if k.Cause != "" {
		f.Cause, f.Remedy = "It says: "+k.Cause+".", "Fix what the cause names. The node then goes on by itself."
	}
	e.add(f)
}

// reportStarting reports a node that answers, but is not up yet or is stopping.
func (e *examination) reportStarting(n info.Node, status admin.NodeStatus) {
	cause := "It is starting or stopping."
	if status.Waiting != "" {
		cause = "It waits because " + status.Waiting + "."
	}
	e.add(admin.Finding{
		Kind: "node_starting", Severity: admin.SeverityWarning, Node: n.Name, Summary: n.Name + " runs, but serves no clients", Cause: cause,
		Remedy:  "If this lasts, read its log.",
		Command: Command("rabbitmq-diagnostics", n.Name, "log_tail"),
	})
}

const cureOfHandshakes = "Give all nodes the same cookie, and certificates that the others trust and that name their addresses."

// unlinked reports a node that runs, and with which the handshake fails.
func (e *examination) unlinked(node string) {
	f := admin.Finding{
		Kind: "node_down", Severity: admin.SeverityCritical, Node: node, Summary: node + " runs, but no link to it can be made",
		Cause:   "The handshake between " + e.Cluster.Node + " and it fails.",
		Remedy:  cureOfHandshakes + " Run the command on the hosts of both, and restart the node whose files you change.",
		Command: "warren check-config",
	}
	if !e.Limited { // the error has addresses
		f.Cause += " The error is: " + sanitiseError(e.Unlinked[node].Error()) + "."
	}
	e.add(f)
}

// reportAbsentNode reports a node that does not answer, according to its status in the metadata.
func (e *examination) reportAbsentNode(n info.Node) {
	silence := "It has not answered for at least " + admin.FormatDuration(e.SilentFor[n.Name]) + "."
	f := admin.Finding{
		Kind: "node_down", Severity: admin.SeverityCritical, Node: n.Name, Summary: n.Name + " does not answer", Cause: silence,
		Remedy: "Start it on its host, or fix the network to it. If its disk is lost, start it empty under its old name.", Command: e.start(n.Name),
	}
	switch n.Status {
	case "down":
		f.Summary, f.Cause = n.Name+" is down", "It has crashed, is cut off, or has a disk that failed. "+silence
		if !e.Cluster.Knowledge.Stale {
			f.Remedy += " If it runs, 'warren doctor' on its host names the cause."
			f.Remedy += " If it will not come back, remove it: " + e.ctl("forget_cluster_node", n.Name)
		}
	case "stopped":
		f.Severity, f.Summary, f.Cause = admin.SeverityWarning, n.Name+" is stopped", "It was stopped in good order. "+silence
		f.Remedy = "Start it on its host; after stop_app, run start_app."
		if _, runs := e.Unlinked[n.Name]; runs {
			f.Summary, f.Cause = n.Name+" runs, but has not rejoined", "It was stopped in good order, and has been started again. "+silence
			f.Remedy = "If this lasts, its log says why. It may refuse the certificates of the other nodes, or not reach them."
			f.Command = Command("rabbitmq-diagnostics", n.Name, "log_tail")
		}
	case "running", "draining":
		f.Severity, f.Cause = admin.SeverityWarning, "It sends heartbeats, but did not answer in time. Its alarms, shovels and links are unknown."
		f.Remedy, f.Command = "Look at its load and its log.", Command("rabbitmq-diagnostics", n.Name, "log_tail")
	}
	e.add(f)
}

// checkPartitions reports the peers that node n cannot reach although they answer the examining node. k is n's view of the cluster.
func (e *examination) checkPartitions(n info.Node, k admin.ClusterVisibility) {
	if k.Stale && (k.Cause != "" || k.Age < 0) { // n is paused by its own fault, or is starting
		return
	}
	for _, silence := range k.Unreachable {
		if _, answers := e.Reports[silence.Node]; answers {
			e.add(admin.Finding{
				Kind: "partition", Severity: admin.SeverityCritical, Node: n.Name, Summary: n.Name + " cannot reach " + silence.Node,
				Cause:  "Both run, but there has been no answer for " + admin.FormatDuration(silence.For) + ". Queues with copies on both may stall.",
				Remedy: "Fix the network between the two.", Command: Command("rabbitmqctl", n.Name, "cluster_status"),
			})
		}
	}
}

// checkNewLinks finds the nodes whose existing links work, but which cannot open new connections to their peers. It also reports detours.
func (e *examination) checkNewLinks() {
	for _, n := range e.Cluster.Nodes {
		var peers []string
		var reason string
		for _, fault := range e.Reports[n.Name].LinkFaults {
			if fault.Via != "" {
				e.reportDetour(n.Name, fault)
			} else if _, answers := e.Reports[fault.Node]; answers {
				peers, reason = append(peers, fault.Node), fault.Text
			}
		}
		if len(peers) == 0 {
			continue
		}
		f := admin.Finding{
			Kind: "no_new_links", Severity: admin.SeverityWarning, Node: n.Name,
			Summary: n.Name + " cannot open new connections to " + strings.Join(peers, " and "),
			Cause:   "The present links work, but the next election or restart may fail.",
			Remedy:  "Give all nodes the same cookie and valid certificates, and check the firewall. Stop no other node before.",
			Command: Command("rabbitmq-diagnostics", n.Name, "log_tail"),
		}
		if !e.Limited { // the error has addresses
			f.Cause += " The node says: " + reason + "."
		}
		e.add(f)
	}
}

// reportDetour reports a link that is routed through a third node. If both ends report the detour, only one finding is added.
func (e *examination) reportDetour(node string, fault admin.LinkFault) {
	toldByPeer := func(f admin.LinkFault) bool { return f.Node == node && f.Via != "" }
	if node > fault.Node && slices.ContainsFunc(e.Reports[fault.Node].LinkFaults, toldByPeer) {
		return
	}
	e.add(admin.Finding{
		Kind: "link_detour", Severity: admin.SeverityWarning, Node: node,
		Summary: "The link between " + node + " and " + fault.Node + " takes a detour through " + fault.Via,
		Cause:   "The direct link was broken or too narrow, and has not worked for long enough since.",
		Remedy:  "Fix the network between the two; the link then returns by itself. Until then, do not stop " + fault.Via + ".",
		Command: Command("rabbitmq-diagnostics", node, "log_tail"),
	})
}

// checkDisksWritable reports the nodes whose disks accept no writes.
func (e *examination) checkDisksWritable() {
	for _, n := range e.Cluster.Nodes {
		if fault := e.Reports[n.Name].DiskFault; fault != "" {
			cure := "Check the space, inodes (df -i), quota and mount of its data directory. The node then goes on by itself."
			if cause, displaced := strings.CutSuffix(fault, "; "+vfs.DisplacedRemedy); displaced {
				fault = cause
				cure = "Mount or move the original back; the node then goes on by itself. A copy of it needs a restart. " +
					"If it is lost for good, stop the node and start it with an empty data directory, or restore a backup."
			}
			e.add(admin.Finding{
				Kind: "disk_unwritable", Severity: admin.SeverityCritical, Node: n.Name, Summary: "The disk of " + n.Name + " takes no writes",
				Cause:   "The node says: " + fault + ". It can store no messages and no metadata, so stop no other node.",
				Remedy:  cure,
				Command: Command("rabbitmq-diagnostics", n.Name, "log_tail"),
			})
		}
	}
}

// checkAlarms reports each memory or disk alarm, with the largest queues on its node.
func (e *examination) checkAlarms() {
	for _, n := range e.Cluster.Nodes {
		status := e.Reports[n.Name].Status
		for _, resource := range status.AlarmResources {
			f := admin.Finding{
				Kind: "alarm", Severity: admin.SeverityCritical, Node: n.Name,
				Summary: "Memory alarm on node " + n.Name + ": all publishers wait",
				Cause:   fmt.Sprintf("The node uses %d MiB, and its limit is %d MiB.", status.MemoryTotal>>20, status.MemoryLimit>>20),
				Remedy:  "Consume or purge the largest queues, or raise vm_memory_high_watermark.",
			}
			column := "memory"
			if resource == info.ResourceDisk {
				f.Summary = "Free disk space alarm on node " + n.Name + ": all publishers wait"
				f.Cause = fmt.Sprintf("The node has %d MiB free, and its limit is %d MiB.", status.DiskFree>>20, status.DiskFreeLimit>>20)
				if status.DiskFree >= status.DiskFreeLimit {
					f.Cause = fmt.Sprintf("The node has %d MiB free, but no room for what it has to write.", status.DiskFree>>20)
				}
				f.Remedy = "Free space on its disk, or consume or purge the largest queues."
				column = footprintColumn
			}
			e.nameLargestQueues(&f, column, withCopyOn(n.Name))
			if resource == info.ResourceDisk {
				addReclaimable(&f, status)
				e.addQuarantineUse(&f)
			}
			e.add(f)
		}
	}
}

// closedPorts reports the ports that a node has failed to open.
func (e *examination) closedPorts(node string, status admin.NodeStatus) {
	for _, why := range status.ClosedHTTPPorts {
		e.add(admin.Finding{
			Kind: "port_closed", Severity: admin.SeverityWarning, Node: node, Summary: "An HTTP port of " + node + " is closed",
			Cause:   "The node has failed to " + why + ".",
			Remedy:  "Free the port, and the node opens it within seconds. Or set another port and restart the node.",
			Command: Command("rabbitmq-diagnostics", node, "listeners"),
		})
	}
	for _, why := range status.ClosedPorts {
		protocol := "HTTP"
		for _, name := range []string{"AMQP", info.ProtocolSTOMP, info.ProtocolMQTT} {
			if strings.Contains(why, "port for "+name) {
				protocol = name
			}
		}
		// The node's text may have a second sentence, which is then the remedy.
		why, cure, configured := strings.Cut(why, ". ")
		command := Command("rabbitmq-diagnostics", node, "listeners")
		if !configured {
			cure, command = "When the port is free, have the node try again.", Command("rabbitmqctl", node, "resume_listeners")
		}
		e.add(admin.Finding{
			Kind: "port_closed", Severity: admin.SeverityWarning, Node: node, Summary: protocol + " clients cannot connect to " + node,
			Cause: "The node has failed to " + why + ".", Remedy: cure, Command: command,
		})
	}
}
