package why

import (
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/dataplane/broker/queues/mastership"
	"warren/metadata/state"
)

// OutageOf returns what a queue waits for, as far as a node with the given knowledge of its cluster can tell. It returns nil for a queue
// that is not down. A member whose node does not answer counts as away, although the metadata have yet to record that.
func OutageOf(q *state.Queue, known admin.ClusterVisibility) *admin.Outage {
	if q.Status != state.QueueDown {
		return nil
	}
	if known.Stale {
		return &admin.Outage{Kind: admin.OutageUnknown}
	}
	seen := *q
	seen.Members = slices.Clone(q.Members)
	for i, m := range seen.Members {
		if known.IsUnreachable(m.Node) {
			seen.Members[i].State = state.MemberAway
		}
	}
	o := mastership.OutageOf(&seen)
	return &admin.Outage{Kind: string(o.Kind), From: o.From, Awaited: o.Awaited, TooFewCopies: o.TooFewCopies}
}

// OutageText is an outage in words.
type OutageText struct {
	// Clause says how the outage ends. It continues the words "The queue is down, and", and has no full stop.
	Clause string
	// Cause is a sentence that holds for all queues with this kind of outage, and so names no node.
	Cause string
	// Remedy says in whole sentences what an operator can do.
	Remedy string
	// Action is the Remedy.Action to offer, or empty if the outage ends by itself.
	Action string
}

// NoMaster is the OutageText.Cause that holds for every queue that is down.
const NoMaster = "No copy is master, so clients can neither publish nor consume."

// DescribeOutage puts the outage of a queue that is down into words. o is nil if the answering node is of release 0.8.0, which sends none.
func DescribeOutage(o *admin.Outage) OutageText {
	t := OutageText{Cause: NoMaster, Action: Examine}
	if o == nil {
		t.Clause = "the answering node is too old to say what it waits for"
		t.Remedy = "Start any node that is away, or ask a node that is upgraded."
		return t
	}
	kind, from, awaited := mastership.OutageKind(o.Kind), strings.Join(o.From, " or "), strings.Join(o.Awaited, " or ")
	switch kind {
	case mastership.Resumes:
		t.Clause = "continues by itself within seconds, from the copy on " + from
		t.Cause = "A synchronised copy is back, and is about to become master."
		t.Remedy = "No command is needed."
	case mastership.ResumesAfterWait:
		t.Clause = "continues by itself from the copy on " + from + " after warren.recovery_wait, or sooner if " + awaited + " returns"
		t.Cause = "One synchronised copy is back, and waits a while to compare itself with another before it becomes master."
		t.Remedy = "Start " + awaited + " if you can."
	case mastership.FallsBack:
		t.Clause = "is about to continue with a loss: unless a complete copy returns within warren.recovery_wait, " +
			"the unsynchronised mirror on " + from + " is promoted"
		t.Cause = "No complete copy is up, so an unsynchronised mirror is about to be promoted, with a loss."
		t.Remedy = "The messages that the mirror lacks return when a copy that has them is back."
		if awaited != "" {
			t.Remedy = "Start " + awaited + ", or repair its network. " + t.Remedy
		}
	case mastership.AwaitsCompleteCopy:
		t.Clause = "waits for " + awaited + ", because no running node is known to have all its messages"
		t.Cause = "Every complete copy is on a node that is away."
		t.Remedy = startOrPromote(awaited, from)
	case mastership.AwaitsAnyCopy:
		t.Clause = "waits for " + awaited + ", whose copy may be incomplete, because no running node has more than an empty or outdated one"
		t.Cause = "No copy is known to be complete, and the best ones are on nodes that are away."
		t.Remedy = startOrPromote(awaited, from)
	case mastership.AwaitsOperator:
		t.Clause = "waits for an operator to promote a copy, because none is known to have all its messages"
		t.Cause = "No copy is known to be complete, and only an operator may accept the loss."
		t.Remedy = "'rabbitmqctl promote' says what would be missing, and continues the queue with --yes."
		if awaited != "" {
			t.Remedy = "First start " + awaited + ", because no running node has more than an empty or outdated copy. " + t.Remedy
		}
	default: // admin.OutageUnknown, or a kind of a later release
		t.Clause = "this node cannot tell what it waits for without a majority"
		t.Remedy = "Start any node that is away, and ask a node that has a majority."
		if o.Kind != admin.OutageUnknown {
			t.Clause, t.Remedy = "this tool is too old to say what it waits for", "Use the tool of the answering node's release."
		}
		return t
	}
	if kind.EndsByItself() {
		t.Action = ""
		if o.TooFewCopies {
			t.Remedy += " The queue confirms no publishes until enough of its copies are up and synchronised."
		}
	} else if len(o.From) > 0 {
		t.Action = Promote
	}
	return t
}

// startOrPromote is the remedy for a queue that waits for one of the awaited nodes. from names the copies that can be promoted instead.
func startOrPromote(awaited, from string) string {
	start := "Start " + awaited + ", with its volume mounted. "
	if from == "" {
		return start + "No running node has a copy to promote instead."
	}
	return start + "If those data are lost, 'rabbitmqctl promote' continues from the copy on " + from + ", which may lack messages."
}

// outageReason explains a queue that is down.
func outageReason(queue admin.ObjectName, o *admin.Outage) Reason {
	t := DescribeOutage(o)
	reason := Reason{Kind: Bad, Text: "The queue is down, and " + t.Clause + ". " + t.Remedy}
	switch t.Action {
	case Promote:
		reason.Cure = &Remedy{Promote, ctl("promote", queue)}
	case Examine:
		reason.Cure = &Remedy{Examine, "warren doctor"}
	}
	return reason
}
