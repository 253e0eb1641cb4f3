package doctor

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"warren/ctl/admin"
	"warren/ctl/monitor/why"
	"warren/dataplane/base/info"
	"warren/metadata/state"
)

// This file attributes slow publisher confirms to a disk, a link between nodes or a processor limit, so that an operator gets one finding
// about the cause instead of one for each queue. e.vitals holds the nodes' measurements, and package why estimates how much of a confirm's
// time each step takes. A master may also leave a slow mirror out of its ring, and such a queue is listed under the same cause.

// notableConfirmTime is the confirm latency from which a queue gets a note, even if no disk, link or processor is found to be slow.
const notableConfirmTime = 100 * time.Millisecond

// slowQueue is a queue whose confirms keep being slow.
type slowQueue struct {
	queue *state.Queue
	*why.SlowConfirms
}

// slowness is the part of an examination that finds slow disks, links and processors, and attributes the queues with slow confirms to them.
type slowness struct {
	*examination
	unexplained []slowQueue // slow queues without a known cause so far, the slowest first
}

// slowness reports slow disks, links and processors, and then the queues whose slow confirms none of those explains.
func (e *examination) slowness() {
	s := slowness{examination: e}
	for _, q := range e.Outlook.Queues {
		if found := e.vitals.ExplainSlowConfirms(q); found != nil && found.IsSustained() {
			s.unexplained = append(s.unexplained, slowQueue{q, found})
		}
	}
	slices.SortStableFunc(s.unexplained, func(a, b slowQueue) int { return cmp.Compare(b.Took, a.Took) })
	s.slowDisks()
	s.slowLinks()
	s.throttledNodes()

	var rest subjects
	for _, q := range s.unexplained {
		if q.Took >= notableConfirmTime {
			rest.add(q.queue.Vhost, q.queue.Name, q.Text)
		}
	}
	e.addAbout(rest, "queue confirms slowly", "queues confirm slowly", admin.Finding{
		Kind: "confirms_slow", Severity: admin.SeverityNote,
		Cause:  "No disk, link or limit is faulty, so the load is probably as much as the machines can take.",
		Remedy: "Let publishers keep fewer messages unconfirmed, or give the nodes more of what takes the time.",
	}, e.whyCommand)
}

// addSlow adds a finding about a slow resource of some nodes. Its subjects are the queues whose confirms spend most time in that step on
// those nodes, and the queues that have left a mirror on those nodes out of their ring.
func (s *slowness) addSlow(f admin.Finding, step string, nodes []string) {
	var concerned subjects
	blamed := func(node string) bool { return slices.Contains(nodes, node) }
	waits := func(q slowQueue) bool { return q.Step == step && slices.ContainsFunc(q.Nodes, blamed) }
	named := map[uint64]bool{}
	for _, q := range s.unexplained {
		if waits(q) {
			concerned.add(q.queue.Vhost, q.queue.Name, q.Text)
			named[q.queue.ID] = true
		}
	}
	s.unexplained = slices.DeleteFunc(s.unexplained, waits)
	for _, q := range s.Outlook.Queues {
		leftOut := s.Figures[q.ID].ExcludedMirrors
		if i := slices.IndexFunc(nodes, func(node string) bool { return leftOut[node] != "" }); i >= 0 && !named[q.ID] {
			concerned.add(q.Vhost, q.Name, "Its mirror on "+nodes[i]+" was left out.")
		}
	}
	f.Count, f.Subjects = concerned.count, concerned.first
	if len(nodes) == 1 {
		f.Node = nodes[0]
	}
	s.add(f)
}

// slowDisks adds one finding for all nodes whose disks keep being slow.
func (s *slowness) slowDisks() {
	nodes := s.nodesThat(func(n info.Node) bool { return s.vitals.SlowDisk(n.Name) })
	if len(nodes) == 0 {
		return
	}
	var times []string
	for _, node := range nodes {
		times = append(times, why.FormatLatency(s.vitals[node].Disk.Took)+" on "+node)
	}
	f := admin.Finding{
		Kind: "disk_slow", Severity: admin.SeverityWarning, Summary: "The disk of " + nodes[0] + " is slow",
		Cause: "A commit takes " + why.JoinNames(times) + ". A confirm of a persistent message waits for the slowest disk of its queue.",
		Remedy: "On the host, see whether the volume has used up its IOPS, bandwidth or burst credit, or another program writes to it. " +
			"Otherwise give the node a faster one.",
		Command: "iostat -x 5 2",
	}
	if len(nodes) > 1 {
		f.Summary = "The disks of " + why.JoinNames(nodes) + " are slow"
	}
	hasQuickDisk := func(n info.Node) bool { return s.serves(n) && !slices.Contains(nodes, n.Name) }
	if len(s.nodesThat(hasQuickDisk)) > 0 {
		f.Remedy = "The quick cure is to move the masters away, since a queue can leave a slow mirror out, but not its master: '" +
			Command("rabbitmq-upgrade", nodes[0], "drain") + "' moves all masters and clients of the node, and 'rabbitmqctl transfer' one master. " + f.Remedy
	}
	s.addSlow(f, admin.ProblemDisk, nodes)
}

// slowLinks warns of links that have become slow. A link that has always been slow is only a note, since the operator has chosen the
// distance.
func (s *slowness) slowLinks() {
	var faulty, distant [][2]string
	nodes := slices.Sorted(maps.Keys(s.Reports))
	for i, a := range nodes {
		for _, b := range nodes[i+1:] {
			switch slow, atFault := s.vitals.SlowLink(a, b); {
			case atFault:
				faulty = append(faulty, [2]string{a, b})
			case slow:
				distant = append(distant, [2]string{a, b})
			}
		}
	}
	s.addLinks(faulty, admin.Finding{
		Severity: admin.SeverityWarning, Remedy: "Check the network for lost packets, a longer route, or traffic that uses up its bandwidth.",
	})
	s.addLinks(distant, admin.Finding{
		Severity: admin.SeverityNote, Remedy: "If the nodes are that far apart, publish at a queue's master, and many messages at a time.",
	})
}

// addLinks completes and adds the finding f about some slow links, quoting the times of the slowest.
func (s *slowness) addLinks(links [][2]string, f admin.Finding) {
	if len(links) == 0 {
		return
	}
	ends := slices.MaxFunc(links, func(a, b [2]string) int {
		return cmp.Compare(s.vitals.Link(a[0], a[1]).Took, s.vitals.Link(b[0], b[1]).Took)
	})
	worst := s.vitals.Link(ends[0], ends[1])
	name, nodes := why.NameLinks(links)
	verb := " are slow"
	if len(links) == 1 {
		verb = " is slow"
	}
	f.Kind, f.Summary, f.Command = "link_slow", strings.ToUpper(name[:1])+name[1:]+verb, s.ctl("cluster_status")
	f.Cause = fmt.Sprintf("A round trip between %s and %s takes %s, and has taken %s at best.", ends[0], ends[1], why.FormatLatency(worst.Took), why.FormatLatency(worst.Usual))
	s.addSlow(f, admin.ProblemLink, nodes)
}

// throttledNodes reports the nodes that the processor limit of their container or service keeps stopping.
func (s *slowness) throttledNodes() {
	for _, node := range s.nodesThat(func(n info.Node) bool { return s.vitals.IsThrottled(n.Name) }) {
		s.addSlow(admin.Finding{
			Kind: "processor_throttled", Severity: admin.SeverityWarning, Summary: node + " is slowed by its processor limit",
			Cause:   "The limit of its container or service stops it " + s.vitals.ThrottledFor(node) + ".",
			Remedy:  "Raise or remove the limit: resources.limits.cpu in Kubernetes, --cpus in Docker, CPUQuota in systemd.",
			Command: Command("rabbitmq-diagnostics", node, "status"),
		}, admin.ProblemProcessor, []string{node})
	}
}

// leftOut says which mirrors a queue's master has left out of the ring, and why. Each clause begins with a semicolon, so that the result
// can be appended to a text.
func (e *examination) leftOut(q *state.Queue) (clauses string) {
	for _, m := range q.Members {
		if reason := e.Figures[q.ID].ExcludedMirrors[m.Node]; reason != "" {
			clauses += "; " + m.Node + " was left out because " + e.vitals.ExplainExclusion(reason, m.Node, q.Master)
		}
	}
	return clauses
}
