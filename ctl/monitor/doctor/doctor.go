// Package doctor finds what is wrong or risky in a cluster, for warren doctor and the console's overview alike. It judges
// facts that a node has gathered, and does no I/O. docs/troubleshooting.md has a section for each kind of finding.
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

// Facts are what one node knows, and what the others have told it.
type Facts struct {
	Now     time.Time
	Cluster admin.Cluster
	Outlook forecast.Cluster
	// Votes counts the voters that the node hears.
	Votes forecast.Votes
	// Quiet is for how long each other node has not answered.
	Quiet map[string]time.Duration
	// Empty are the nodes that do not answer as members, but run with an empty disk.
	Empty []string
	// Apart are the members that run, but in another cluster.
	Apart []string
	// Rivals are the nodes of other clusters that call this one as a member of theirs.
	Rivals []string

	// Unlinked are the other members that run and are not heard, each with the failure of the handshake, if it fails.
	Unlinked map[string]error
	// Reports are those of the nodes that have answered.
	Reports map[string]admin.NodeReport
	// Figures are those of the queues whose masters have answered, by ID.
	Figures map[uint64]info.Figures
	// Backlogs are by the ID of the queue, and Quotas by virtual host.
	Backlogs map[uint64]*admin.Backlog
	Quotas   map[string]info.Quota
	// Earlier are the figures of a moment before, of the queues that kept dead letters then.
	Earlier  map[uint64]info.Figures
	Policies []*state.Policy
	// LetterCycles are, by virtual host, the groups of queues whose dead letters go round.
	LetterCycles map[string][][]string
	// Upstreams are the parameters of federation.
	Upstreams []*state.Parameter
	// Shovels are those that are defined.
	Shovels    []admin.QueueName
	LastBackup time.Time // zero: never
	Standbys   []admin.Standby
	Seal       state.Seal
	// Restores are those that are unfinished.
	Restores []parameter.Restore
	// RecoverCommand makes the node a cluster of its own.
	RecoverCommand string
	// ConnectionLimits are the max-connections of the virtual hosts that have one.
	ConnectionLimits map[string]int64
	// QueueLimits are the queues and max-queues of the virtual hosts that have that limit.
	QueueLimits map[string]Fill
	UserLimits  []*state.Limits
	// NoUsers: the cluster has no user, and this node asks no login service.
	NoUsers bool
	// Policymakers are the cluster's users with that tag who are no administrators.
	Policymakers []string
	// QueueCount counts the queues of all virtual hosts, but for the SessionQueues of MQTT, which have their own limit.
	QueueCount, SessionQueues int
	// Traffic is what the clients of the nodes that have answered did with each exchange, a row for each node.
	Traffic []info.Traffic
	// Checklist is nil unless the checklist for production is to be checked.
	Checklist *ChecklistFacts
	// Limited: only the nodes, and the queues and clients of VHosts, are examined.
	Limited bool
	VHosts  []string
}

// Kinds are the kinds of findings. Among findings of one severity, causes stand before their effects.
var Kinds = []string{
	"node_unavailable", "no_majority", "sealed", "no_service", "node_down", "node_paused", "disk_unwritable", "partition", "no_new_links",
	"two_clusters", "alarm", "disk_filling", "deliveries_waiting", "vhost_quota",
	"clients_refused", "login_service", "no_users", "adoption_refusing", "vhost_full", "user_full",
	"queue_limit", "majority_endangered", "mqtt_session_limit", "mqtt_retained_limit",
	"node_starting", "node_maintenance", "node_suspended", "port_closed", "no_listener",
	"processor_throttled", "disk_slow", "link_slow", "clock_wrong",
	"zone_majority", "policy_unmet", "queues_down", "queues_not_confirming", "messages_lost", "messages_in_doubt",
	"consumers_failing", "dead_letters_dropped", "dead_letters_multiply",
	"queues_unknown", "sync_stalled",
	"queues_one_disk", "queues_short_of_copies", "dead_letters_stuck", "delayed_messages_stuck", "restore_unfinished",
	"mqtt_messages_stuck", "mqtt_messages_dropped", "shovels_failing", "links_failing", "link_queues_unread",
	"standby_behind", "standby_unfit", "certificate", "next_start", "key_files", "log_file", "stray_data",
	"consumers_stuck", "consumers_blocked", "messages_returning", "messages_expiring", "messages_unroutable",
	"queues_growing", "queues_paused", "confirms_slow",
	"backup_old", "mixed_versions", "flags_disabled", "queues_recovered", "queues_without_spare", "queues_unmirrored", "no_backup",
	"standby", "few_nodes", "low_disk_limit", "guest_user", "no_tls", "weak_mirroring", "checklist_unchecked",
}

// FormerKinds are never found any more. Scripts may still ask to ignore them.
var FormerKinds = []string{"mqtt_disabled"}

// PartOf has the kinds that an earlier release counted under another. Whoever ignores that one ignores them, too.
var PartOf = map[string]string{"next_start": "certificate", "messages_in_doubt": "messages_lost"}

var severities = []string{admin.SeverityCritical, admin.SeverityWarning, admin.SeverityNote}

// Examine lists the findings, worst first.
func Examine(f Facts) admin.Diagnosis {
	e := &examination{Facts: f, vitals: why.VitalsOf(f.Reports)}
	e.majority()
	e.nodes()
	e.rivals()
	e.seal()

	e.disks()
	e.newLinks()
	e.alarms()
	e.fillingDisks()
	e.spools()
	e.refusals()
	e.ports()
	e.loginServices()
	e.users()
	e.fullVHosts()
	e.queueLimit()
	e.vhostQueueLimits()
	e.quotas()
	e.eachQueue()
	e.unconfirmedEnds()
	e.clocks()
	e.unroutable()
	e.letterCycles()
	e.mqtt()
	if !f.Limited {
		e.policies()
		e.shovels()
		e.links()
		e.fullUsers()
		e.certificates()
		e.tlsFaults()
		e.keyFiles()
		e.revocationLists()
		e.logFiles()
		e.strayData()
		e.backups()
		e.restores()
		e.standbys()
		e.versions()
	}
	if f.Checklist != nil {
		e.checklist()
	}
	e.fold()
	d := Conclude(f.Cluster.Node, f.Cluster.ClusterName, e.found)
	d.Production = f.Checklist != nil
	return d
}

// eachQueue makes the findings that judge every queue by itself.
func (e *examination) eachQueue() {
	e.queues()
	e.stalledSyncs()
	e.doubts()
	e.slowness()
	if e.acts() { // otherwise no queue passes anything on, whatever its targets
		e.deadLetters()
		e.delayedMessages()
		e.backlogs()
		e.failingWork()
	}
	if !e.Limited {
		e.linkQueues()
	}
}

// Conclude sorts findings and gives the verdict.
func Conclude(node, cluster string, findings []admin.Finding) admin.Diagnosis {
	d := admin.Diagnosis{Node: node, Cluster: cluster, Findings: append([]admin.Finding{}, findings...)}
	rank := func(f admin.Finding) int {
		return slices.Index(severities, f.Severity)*len(Kinds) + slices.Index(Kinds, f.Kind)
	}
	slices.SortStableFunc(d.Findings, func(a, b admin.Finding) int { return rank(a) - rank(b) })
	for i, f := range d.Findings {
		d.Findings[i].Mark = markOf(f)
		// None hides behind a milder one, such as one that is ignored.
		cause := slices.IndexFunc(d.Findings, func(c admin.Finding) bool { return c.Kind == f.Follows && c.Follows == "" })
		if cause < 0 || slices.Index(severities, d.Findings[cause].Severity) > slices.Index(severities, f.Severity) {
			d.Findings[i].Follows = ""
		}
	}
	d.Healthy = len(d.Findings) == 0 || d.Findings[0].Severity == admin.SeverityNote
	return d
}

// Unavailable is the diagnosis of a node that cannot examine its cluster.
func Unavailable(node, cause, cure, command string) admin.Diagnosis {
	return Conclude(node, "", []admin.Finding{{
		Kind: "node_unavailable", Severity: admin.SeverityCritical, Node: node,
		Summary: node + " cannot be examined, so the state of its cluster is unknown", Cause: cause, Cure: cure, Command: command,
	}})
}

type examination struct {
	Facts
	vitals why.Vitals
	found  []admin.Finding
	// toStart are the nodes that the cure of a lost majority starts.
	toStart []string
}

func (e *examination) add(f admin.Finding) { e.found = append(e.found, f) }

// Command is a call of a tool for a node, with arguments that the shell takes as they are.
func Command(tool, node string, args ...string) string {
	line := tool + " -n " + why.Quote(node)
	for _, arg := range args {
		line += " " + why.Quote(arg)
	}
	return line
}

// ctl is a call of rabbitmqctl for the node that examines.
func (e *examination) ctl(args ...string) string {
	return Command("rabbitmqctl", e.Cluster.Node, args...)
}

// ctlAbout is ctl for a subject, whose name must not be taken for an option.
func (e *examination) ctlAbout(command string, s admin.Subject) string {
	if len(s.Name) > 0 && s.Name[0] == '-' {
		return e.ctl(command, "-p", s.VHost, "--", s.Name)
	}
	return e.ctl(command, "-p", s.VHost, s.Name)
}

// namedSubjects is how many subjects a finding names.
const namedSubjects = 100

// subjects are the things that one finding is about.
type subjects struct {
	count int
	first []admin.Subject
	// ofAbsence counts those that are concerned only because a node is away.
	ofAbsence int
}

func (s *subjects) add(vhost, name, detail string) {
	s.count++
	if s.count <= namedSubjects {
		s.first = append(s.first, admin.Subject{VHost: vhost, Name: name, Detail: detail})
	}
}

// addAbout adds a finding if it has subjects. one and many follow their number in the summary.
func (e *examination) addAbout(s subjects, one, many string, f admin.Finding, command func(admin.Subject) string) {
	if s.count == 0 {
		return
	}
	f.Summary = fmt.Sprintf("%d %s", s.count, many)
	if s.count == 1 {
		f.Summary = "1 " + one
	}
	f.Count, f.Subjects, f.Command = s.count, s.first, command(s.first[0])
	if s.ofAbsence == s.count {
		f.Follows = "node_down"
	}
	e.add(f)
}
