package why

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/base/info/vitals"
	"warren/metadata/state"
)

// slowConfirm is the confirm latency from which ExplainSlowConfirms gives an explanation.
const slowConfirm = 20 * time.Millisecond

// SlowConfirms says why the confirms of a queue are slow. The package comment explains the estimate.
type SlowConfirms struct {
	admin.QueueProblem
	vitals.Reading
	// Step is the cause that takes most of the time: disks, links or processors. Nodes are the nodes on which that step is slow.
	Step  string
	Nodes []string
}

// step is one of the things that a confirm waits for.
type step struct {
	cause, name string
	takes       time.Duration
	nodes       []string
}

// ExplainSlowConfirms explains the latency of a queue's confirms, as measured on the node where it is highest. It returns nil if the confirms are
// quick, or if there are none.
func (v Vitals) ExplainSlowConfirms(q *state.Queue) *SlowConfirms {
	return v.explainConfirms(q, slowConfirm)
}

// explainConfirms is ExplainSlowConfirms for confirms that take at least the given time.
func (v Vitals) explainConfirms(q *state.Queue, atLeast time.Duration) *SlowConfirms {
	var confirms vitals.Confirms
	var entry string // the node whose publishers see the slowest confirms; a tie goes to the first name
	for node, r := range v {
		if c := r.Confirms[q.ID]; cmp.Or(cmp.Compare(c.Took, confirms.Took), cmp.Compare(entry, node)) > 0 {
			confirms, entry = c, node
		}
	}
	if confirms.Took < atLeast || q.Status != state.QueueRunning {
		return nil
	}
	var ring []string
	for _, m := range q.Members {
		if m.State == state.MemberUp {
			ring = append(ring, m.Node)
		}
	}
	hops := hopsOf(entry, q.Master, ring)
	total, links := confirms.Took, v.links(hops)
	links.takes = min(links.takes, total)
	var disks step
	if q.Durable && (confirms.Persistent || q.Type.ByMajority()) {
		disks = v.disks(ring)
		// A publish waits for its own commit, and perhaps for the one that is under way.
		disks.takes = min(max(disks.takes, min(2*disks.takes, total-links.takes)), total)
	}
	rest := total - links.takes - disks.takes
	processor := v.processor(append(slices.Clip(ring), entry), rest)
	// A ping overtakes the messages that wait for a saturated link, so its round trip shows that they wait, but not for how long. Such a
	// link is therefore blamed for the unexplained time.
	full := v.links(slices.DeleteFunc(hops, func(hop [2]string) bool { return !v.congested(hop[0], hop[1]) }))
	// The unexplained time must be more than half of the total. If a node is also short of processor time, the link must be slow in itself.
	if full.takes > 0 && 2*rest > total && (processor.takes == 0 || full.takes >= slowLink) {
		links = step{admin.ProblemLink, full.name + ", where messages wait to be sent", links.takes + rest, full.nodes}
	}
	slowest := slices.MaxFunc([]step{disks, links, processor}, func(a, b step) int { return cmp.Compare(a.takes, b.takes) })
	unknown := slices.DeleteFunc(ring, func(node string) bool { _, told := v[node]; return told })
	return &SlowConfirms{QueueProblem: slowest.explain(total, unknown), Reading: confirms.Reading, Step: slowest.cause, Nodes: slowest.nodes}
}

// explain names the step as the cause if it takes at least a third of the total. unknown are the nodes without readings.
func (s step) explain(total time.Duration, unknown []string) admin.QueueProblem {
	text := "Confirms take " + FormatLatency(total) + "."
	if s.takes >= time.Millisecond {
		text += fmt.Sprintf(" %s of that is %s.", FormatLatency(s.takes), s.name)
	}
	switch {
	case 3*s.takes >= total:
		return admin.QueueProblem{Cause: s.cause, Text: text}
	case len(unknown) > 0:
		text += " The times of " + JoinNames(unknown) + " are unknown."
	default:
		text += " No single step takes most of the time, so messages probably wait behind earlier ones, or are large."
	}
	return admin.QueueProblem{Cause: admin.ProblemLoad, Text: text}
}

// nearWorst says whether a time is so close to the worst time that curing only the worst would be of little use.
func nearWorst(took, worst time.Duration) bool { return 3*took >= 2*worst }

// disks estimates the time that a confirm waits for disks. The copies write in parallel, so the slowest disk counts.
func (v Vitals) disks(ring []string) step {
	s := step{cause: admin.ProblemDisk}
	// A lack of processor time inflates the commit time that a node measures, so that part is subtracted.
	commit := func(node string) time.Duration { return max(v[node].Disk.Took-v.processorLag(node), 0) }
	for _, node := range ring {
		s.takes = max(s.takes, commit(node))
	}
	s.nodes = slices.DeleteFunc(slices.Sorted(slices.Values(ring)), func(node string) bool { return !nearWorst(commit(node), s.takes) })
	s.name = "the disk of " + JoinNames(s.nodes)
	if len(s.nodes) > 1 {
		s.name = "the disks of " + JoinNames(s.nodes) + ", which are about equally slow"
	}
	return s
}

// hopsOf lists the hops of a publish: from its entry node to the master, once round the ring, and back.
func hopsOf(entry, master string, ring []string) [][2]string {
	hops := [][2]string{{entry, master}, {master, entry}}
	for i, node := range ring {
		hops = append(hops, [2]string{node, ring[(i+1)%len(ring)]})
	}
	return hops
}

// links estimates the time that a confirm waits for the network. The hops follow each other, so their times add up.
func (v Vitals) links(hops [][2]string) step {
	s := step{cause: admin.ProblemLink}
	var worst time.Duration
	for _, hop := range hops {
		trip := v.roundTrip(hop[0], hop[1])
		s.takes, worst = s.takes+trip/2, max(worst, trip)
	}
	hops = slices.DeleteFunc(slices.Clone(hops), func(hop [2]string) bool { return !nearWorst(v.roundTrip(hop[0], hop[1]), worst) })
	s.name, s.nodes = NameLinks(hops)
	return s
}

// NameLinks returns a phrase for some links, each given by its two ends, and the nodes that the phrase mentions.
func NameLinks(links [][2]string) (name string, nodes []string) {
	for _, ends := range links {
		nodes = append(nodes, ends[:]...)
	}
	slices.Sort(nodes)
	nodes = slices.Compact(nodes)
	if len(nodes) == 2 {
		return "the link between " + JoinNames(nodes), nodes
	}
	for _, node := range nodes {
		if !slices.ContainsFunc(links, func(ends [2]string) bool { return !slices.Contains(ends[:], node) }) {
			return "the links of " + node, []string{node}
		}
	}
	return "the links between " + JoinNames(nodes), nodes
}

// processor attributes the time that disks and links do not explain to the node that is shortest of processor time, if any is short.
func (v Vitals) processor(nodes []string, rest time.Duration) step {
	nodes = slices.DeleteFunc(nodes, func(node string) bool { return v.CPUShortage(node) == "" })
	if len(nodes) == 0 {
		return step{}
	}
	node := slices.MaxFunc(nodes, func(a, b string) int { return cmp.Compare(v.processorLag(a), v.processorLag(b)) })
	return step{admin.ProblemProcessor, "the processor of " + node + ": " + v.CPUShortage(node), rest, []string{node}}
}
