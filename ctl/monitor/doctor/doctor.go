// Package doctor finds what is wrong or risky in a cluster, for warren doctor and the console's overview alike. It judges facts that a node
// has gathered, and does no I/O. docs/troubleshooting.md has a section for each kind of finding.
//
// An examination holds the [Facts], and its methods are the checks. The subjects of a finding are the queues or other objects that it is
// about; addAbout adds a finding if it has any. Outlook is the metadata's view of nodes and queues, Reports are the nodes' own answers, and
// Figures the queues' statistics. A Limited examination is for a user who may see only some virtual hosts.
//
// Knowledge says how current a node's view of the cluster is. It is Stale while the node is out of touch with a majority of the Raft
// voters; the node is then paused, and serves no clients. Its Cause is set if the node is Stale although it can reach a majority. Its Age
// is negative until the node has been in touch with a majority once since its start.
//
// For the terms that the checks use, see [state.Member] (copy, stand-in, holder), [state.Queue.View] (ring), [state.Node.Witness],
// [state.Seal] and [mirror.Quarantine]. A synchronised copy is also called complete.
package doctor

import (
	"fmt"
	"slices"
	"time"

	"warren/ctl/admin"
	"warren/ctl/monitor/why"
	"warren/dataplane/base/info"
	"warren/metadata/forecast"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// Facts are the input of an examination: the view of the node that examines, and the reports that it has gathered from the other nodes.
type Facts struct {
	Now     time.Time
	Cluster admin.Cluster
	Outlook forecast.Cluster
	// Votes counts the Raft voters, and how many of them this node reaches.
	Votes forecast.Votes
	// SilentFor is for how long each other node has not answered.
	SilentFor map[string]time.Duration
	// EmptyNodes are the nodes that do not answer as members, but run with an empty disk.
	EmptyNodes []string
	// NodesInOtherCluster are the members that are running, but now belong to another cluster.
	NodesInOtherCluster []string
	// ForeignCallers are the nodes of other clusters that try to connect to this node because they count it as their member.
	ForeignCallers []string

	// Unlinked are the members that are running but have no link to this node. The value is the error of the handshake, if that fails.
	Unlinked map[string]error
	// Reports holds the report of each node that has answered, by the node's name.
	Reports map[string]admin.NodeReport
	// Figures holds the statistics of each queue whose master has answered, by the queue's ID.
	Figures map[uint64]info.Figures
	// Backlogs holds the analysis of each queue's backlog, by the queue's ID. Quotas holds the use of each virtual host's quota.
	Backlogs map[uint64]*admin.BacklogDiagnosis
	Quotas   map[string]info.Quota
	// EarlierFigures holds a slightly older measurement of the queues that had dead letters waiting, which shows whether they make progress.
	EarlierFigures map[uint64]info.Figures
	Policies       []*state.Policy
	Exchanges      []*state.Exchange
	// LetterCycles are, by virtual host, the groups of queues that dead-letter into each other.
	LetterCycles map[string][][]string
	// Upstreams are the parameters of federation.
	Upstreams []*state.Parameter
	// Shovels names all shovels that are defined, whether they run or not.
	Shovels    []admin.QueueName
	LastBackup time.Time // zero: never
	Standbys   []admin.Standby
	Seal       state.Seal
	// Restores are the restores of backups that are unfinished.
	Restores []parameter.Restore
	// RecoverCommand is the command line that makes this node a cluster of its own.
	RecoverCommand string
	// ConnectionLimits are the max-connections of the virtual hosts that have one.
	ConnectionLimits map[string]int64
	// QueueLimits holds the number of queues and the max-queues of each virtual host that has that limit.
	QueueLimits map[string]LimitUsage
	UserLimits  []*state.Limits
	// NoUsers means that the cluster has no user, and that this node uses no external login service.
	NoUsers bool
	// Policymakers are the users who have the tag policymaker and are not administrators.
	Policymakers []string
	// QueueCount counts the queues of all virtual hosts except those of MQTT sessions. SessionQueues counts the latter, which have their
	// own limit.
	QueueCount, SessionQueues int
	// Traffic holds the message counts of the exchanges, with one row for each exchange and node that has answered.
	Traffic []info.Traffic
	// Checklist is nil unless the checklist for production is to be checked.
	Checklist *ChecklistFacts
	// Limited restricts the examination to the nodes, and to the queues and clients of VHosts. The findings then omit paths and addresses.
	Limited bool
	VHosts  []string
}

// Kinds lists all kinds of findings. Findings of equal severity are shown in this order, which puts causes before their effects.
var Kinds = []string{
	"node_unavailable", "no_majority", "sealed", "no_service", "node_down", "node_paused", "disk_unwritable", "partition", "no_new_links",
	"link_detour", "two_clusters", "alarm", "disk_filling", "deliveries_waiting", "vhost_quota",
	"clients_refused", "login_service", "no_users", "adoption_refusing", "vhost_full", "user_full",
	"queue_limit", "majority_endangered", "mqtt_session_limit", "mqtt_retained_limit",
	"node_starting", "node_maintenance", "node_suspended", "port_closed", "no_listener",
	"processor_throttled", "disk_slow", "link_slow", "clock_wrong",
	"zone_majority", "policy_unmet", "policy_displaced", "queues_down", "queues_not_confirming", "messages_lost", "messages_in_doubt",
	"declarations_refused", "consumers_failing", "dead_letters_dropped", "dead_letters_multiply",
	"queues_unknown", "sync_stalled", "groups_await_backlog",
	"queues_one_disk", "queues_short_of_copies", "dead_letters_stuck", "delayed_messages_stuck", "restore_unfinished",
	"mqtt_messages_stuck", "mqtt_messages_dropped", "shovels_failing", "links_failing", "link_queues_unread",
	"standby_behind", "standby_unfit", "certificate", "next_start", "key_files", "log_file", "stray_data",
	"consumers_stuck", "consumers_blocked", "messages_returning", "messages_expiring", "messages_pushed_out", "messages_unroutable",
	"queues_growing", "queues_paused", "groups_shared", "confirms_slow",
	"backup_old", "mixed_versions", "flags_disabled", "queues_recovered", "queues_without_spare", "queues_unmirrored", "no_backup",
	"standby", "few_nodes", "low_disk_limit", "guest_user", "no_tls", "checklist_unchecked",
}

// FormerKinds are kinds that the doctor no longer reports. Scripts may still ask to ignore them.
var FormerKinds = []string{"mqtt_disabled", "weak_mirroring"}

// BroaderKind maps a kind to the broader kind under which an earlier release reported it. Ignoring the broader kind ignores both.
var BroaderKind = map[string]string{"next_start": "certificate", "messages_in_doubt": "messages_lost"}

var severities = []string{admin.SeverityCritical, admin.SeverityWarning, admin.SeverityNote}

// Examine lists the findings, worst first.
func Examine(f Facts) admin.Diagnosis {
	e := &examination{Facts: f, vitals: why.VitalsOf(f.Reports)}
	e.checkMajority()
	e.nodes()
	e.checkRivalClusters()
	e.checkSeal()

	e.checkDisksWritable()
	e.checkNewLinks()
	e.checkAlarms()
	e.checkFillingDisks()
	e.checkSpoolFaults()
	e.checkRefusals()
	e.checkPorts()
	e.checkLoginServices()
	e.checkUsersExist()
	e.checkConnectionLimits()
	e.checkQueueLimit()
	e.checkVHostQueueLimits()
	e.checkQuotas()
	e.checkEachQueue()
	e.checkUnconfirmed()
	e.checkGroups()
	e.checkOutgrown()
	e.checkClocks()
	e.checkUnroutable()
	e.refusedDeclarations()
	e.checkDeadLetterCycles()
	e.checkMQTT()
	if !f.Limited {
		e.checkPolicies()
		e.checkDisplacedPolicies()
		e.checkShovels()
		e.links()
		e.checkUserLimits()
		e.checkCertificates()
		e.checkTLSFaults()
		e.checkKeyFiles()
		e.checkRevocationLists()
		e.checkLogFiles()
		e.checkStrayData()
		e.checkBackups()
		e.checkRestores()
		e.checkStandbys()
		e.checkVersions()
	}
	if f.Checklist != nil {
		e.checkProduction()
	}
	e.foldUnderPause()
	d := Summarise(f.Cluster.Node, f.Cluster.ClusterName, e.found)
	d.Production = f.Checklist != nil
	return d
}

// checkEachQueue runs the checks that look at one queue at a time.
func (e *examination) checkEachQueue() {
	e.queues()
	e.checkStalledSyncs()
	e.checkMessagesInDoubt()
	e.slowness()
	if e.isUnpaused() { // on a paused node no queue makes progress, so these checks would mislead
		e.checkDeadLetters()
		e.checkDelayedMessages()
		e.checkBacklogs()
		e.checkFailingWork()
	}
	if !e.Limited {
		e.checkLinkQueues()
	}
}

// Summarise sorts findings and gives the verdict.
func Summarise(node, cluster string, findings []admin.Finding) admin.Diagnosis {
	d := admin.Diagnosis{Node: node, Cluster: cluster, Findings: append([]admin.Finding{}, findings...)}
	rank := func(f admin.Finding) int {
		return slices.Index(severities, f.Severity)*len(Kinds) + slices.Index(Kinds, f.Kind)
	}
	slices.SortStableFunc(d.Findings, func(a, b admin.Finding) int { return rank(a) - rank(b) })
	for i, f := range d.Findings {
		d.Findings[i].Mark = markOf(f)
		// A finding is shown under its cause only if the cause is present and at least as severe. The cause may be absent because it is
		// ignored.
		cause := slices.IndexFunc(d.Findings, func(c admin.Finding) bool { return c.Kind == f.CausedBy && c.CausedBy == "" })
		if cause < 0 || slices.Index(severities, d.Findings[cause].Severity) > slices.Index(severities, f.Severity) {
			d.Findings[i].CausedBy = ""
		}
	}
	d.Healthy = len(d.Findings) == 0 || d.Findings[0].Severity == admin.SeverityNote
	return d
}

// Unavailable is the diagnosis of a node that cannot examine its cluster.
func Unavailable(node, cause, cure, command string) admin.Diagnosis {
	return Summarise(node, "", []admin.Finding{{
		Kind: "node_unavailable", Severity: admin.SeverityCritical, Node: node,
		Summary: node + " cannot be examined, so the state of its cluster is unknown", Cause: cause, Remedy: cure, Command: command,
	}})
}

// examination is one run of the doctor. Its methods are the checks: each reads the Facts and adds what is wrong to found.
type examination struct {
	Facts
	vitals why.Vitals
	found  []admin.Finding
	// toStart are the nodes that the finding about a lost majority tells the operator to start.
	toStart []string
}

func (e *examination) add(f admin.Finding) { e.found = append(e.found, f) }

// Command returns a shell command line that runs a tool against a node, with the arguments quoted.
func Command(tool, node string, args ...string) string {
	line := tool + " -n " + why.Quote(node)
	for _, arg := range args {
		line += " " + why.Quote(arg)
	}
	return line
}

// ctl returns a rabbitmqctl command line for the node that examines.
func (e *examination) ctl(args ...string) string {
	return Command("rabbitmqctl", e.Cluster.Node, args...)
}

// ctlAbout returns a rabbitmqctl command line about one subject. It keeps a name that begins with a dash from being read as an option.
func (e *examination) ctlAbout(command string, s admin.Subject) string {
	if len(s.Name) > 0 && s.Name[0] == '-' {
		return e.ctl(command, "-p", s.VHost, "--", s.Name)
	}
	return e.ctl(command, "-p", s.VHost, s.Name)
}

// namedSubjects is the largest number of subjects that a finding lists by name.
const namedSubjects = 100

// subjects collects the queues, exchanges or other objects that one finding is about. It counts all of them, and keeps the first
// namedSubjects.
type subjects struct {
	count int
	first []admin.Subject
	// dueToAbsence counts the subjects that are affected only because a node is away.
	dueToAbsence int
}

func (s *subjects) add(vhost, name, detail string) {
	s.count++
	if s.count <= namedSubjects {
		s.first = append(s.first, admin.Subject{VHost: vhost, Name: name, Detail: detail})
	}
}

// addAbout adds the finding f about the subjects s, unless there are none. The summary is their number followed by the singular phrase one
// or the plural phrase many. command makes the suggested command from the first subject.
func (e *examination) addAbout(s subjects, one, many string, f admin.Finding, command func(admin.Subject) string) {
	if s.count == 0 {
		return
	}
	f.Summary = fmt.Sprintf("%d %s", s.count, many)
	if s.count == 1 {
		f.Summary = "1 " + one
	}
	f.Count, f.Subjects, f.Command = s.count, s.first, command(s.first[0])
	if s.dueToAbsence == s.count {
		f.CausedBy = "node_down"
	}
	e.add(f)
}
