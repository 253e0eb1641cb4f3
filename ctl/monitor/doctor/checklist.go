package doctor

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/monitor/why"
	"warren/dataplane/base/info"
)

// ChecklistFacts are the facts that only the checklist for production needs (docs/start/production.md).
type ChecklistFacts struct {
	// DefaultGuest means that the user guest exists and has the password guest.
	DefaultGuest bool
	// DefaultDiskLimit is the disk_free_limit of a node that does not set it, in bytes.
	DefaultDiskLimit uint64
}

const (
	// leastNodes is the smallest number of voters that keeps a majority when one fails.
	leastNodes = 3
)

// checklistNotes are the kinds of findings that are usually notes, but become warnings when the checklist for production is checked.
var checklistNotes = []string{"queues_unmirrored", "key_files", "no_backup"}

// checkProduction warns of each item of the checklist for production that the cluster does not meet, and names the items that the doctor cannot
// check.
func (e *examination) checkProduction() {
	for i, f := range e.found {
		if slices.Contains(checklistNotes, f.Kind) && f.Severity == admin.SeverityNote {
			e.found[i].Severity = admin.SeverityWarning
		}
	}
	e.checkNodeCount()
	e.checkDiskLimits()
	e.checkGuest()
	e.checkPlainPorts()

	unchecked := "The doctor cannot judge the hosts and their sizes, the cookie, firewalls, the applications and their users, " +
		"load balancers, alert rules, or whether a backup can be restored."
	if absent := e.absentNodes(); len(absent) > 0 {
		unchecked += " The settings of " + why.JoinNames(absent) + " are unknown."
	}
	e.add(admin.Finding{
		Kind: "checklist_unchecked", Severity: admin.SeverityNote, Summary: "Some items of the checklist are left to you", Cause: unchecked,
		Remedy: "Go through the manual's checklist for production, and check the configuration on each host.", Command: "warren check-config",
	})
}

func (e *examination) checkNodeCount() {
	if len(e.Cluster.Nodes) >= leastNodes {
		return
	}
	e.add(admin.Finding{
		Kind: "few_nodes", Severity: admin.SeverityWarning, Summary: "The cluster has fewer than three nodes",
		Cause:  "It serves only while more than half of its nodes run, so it cannot spare one.",
		Remedy: "Run three nodes on separate hosts, or two and a witness.", Command: e.ctl("cluster_status"),
	})
}

// checkDiskLimits warns of the nodes whose disk_free_limit is no higher than the default.
func (e *examination) checkDiskLimits() {
	nodes := e.nodesThat(func(n info.Node) bool {
		return e.answers(n) && !n.Witness && e.Reports[n.Name].Status.DiskFreeLimit <= e.Checklist.DefaultDiskLimit
	})
	if len(nodes) == 0 {
		return
	}
	e.add(admin.Finding{
		Kind: "low_disk_limit", Severity: admin.SeverityWarning, Summary: "The limit of free disk space is low on " + why.JoinNames(nodes),
		Cause:   fmt.Sprintf("Publishers are blocked only when %d MB or less are free, which leaves no time to react.", e.Checklist.DefaultDiskLimit/1e6),
		Remedy:  "Raise disk_free_limit.absolute in the configuration of each node. The command sets the limit until the node restarts.",
		Command: Command("rabbitmqctl", nodes[0], "set_disk_free_limit", "2GB"),
	})
}

func (e *examination) checkGuest() {
	if !e.Checklist.DefaultGuest {
		return
	}
	e.add(admin.Finding{
		Kind: "guest_user", Severity: admin.SeverityWarning, Summary: "The user guest has the password guest",
		Cause:  "Even if it may log in only from a node's own host, so may every client of a proxy there.",
		Remedy: "Add an administrator of your own. Then delete guest, or change its password.", Command: e.ctl("delete_user", "guest"),
	})
}

// The protocols of the listeners at which clients log in, without and with TLS.
var (
	plainProtocols  = []string{"amqp", "mqtt", "stomp", "http", "http/web-mqtt", "http/web-stomp"}
	secureProtocols = []string{"amqp/ssl", "mqtt/ssl", "stomp/ssl", "https", "https/web-mqtt", "https/web-stomp"}
)

// checkPlainPorts finds the ports without TLS. A node that has TLS may keep such ports on its loopback interface.
func (e *examination) checkPlainPorts() {
	var nodes, ports []string
	for _, n := range e.Cluster.Nodes {
		listeners := e.Reports[n.Name].Status.Listeners
		hasTLS := slices.ContainsFunc(listeners, func(l info.Listener) bool { return slices.Contains(secureProtocols, l.Protocol) })
		var open []string
		for _, l := range listeners {
			address, _ := netip.ParseAddr(strings.Trim(l.Interface, "[]")) // an invalid address does not count as loopback
			if tolerated := hasTLS && address.IsLoopback(); slices.Contains(plainProtocols, l.Protocol) && !tolerated {
				open = append(open, fmt.Sprintf("%d (%s)", l.Port, l.Protocol))
			}
		}
		if len(open) > 0 {
			nodes, ports = append(nodes, n.Name), append(ports, n.Name+" at "+why.JoinNames(slices.Compact(open)))
		}
	}
	if len(nodes) == 0 {
		return
	}
	e.add(admin.Finding{
		Kind: "no_tls", Severity: admin.SeverityWarning, Summary: "Clients can log in without TLS",
		Cause:   "Passwords and messages travel in clear text to " + strings.Join(ports, "; ") + ".",
		Remedy:  "Turn on TLS for clients and for the console, and close these ports. If a proxy ends TLS for the nodes, use --ignore no_tls.",
		Command: Command("rabbitmq-diagnostics", nodes[0], "listeners"),
	})
}
