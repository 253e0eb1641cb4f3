package mastership

import "warren/metadata/state"

// OutageKind says how the outage of a queue ends. The values are shown to scripts, and must not change.
type OutageKind string

// The kinds of outages (docs/design/recovery.md, What a queue waits for).
const (
	// NoOutage is the kind of a queue that has a master.
	NoOutage OutageKind = ""
	// Resumes means that a complete copy continues the queue as soon as the candidates have compared their histories.
	Resumes OutageKind = "resumes"
	// ResumesAfterWait means that the only candidate continues the queue after warren.recovery_wait, unless the last master returns first.
	ResumesAfterWait OutageKind = "resumes_after_wait"
	// FallsBack means that an unsynchronised mirror is promoted after warren.recovery_wait, unless a complete copy returns first.
	FallsBack OutageKind = "falls_back"
	// AwaitsCompleteCopy means that all complete copies are on nodes that are away.
	AwaitsCompleteCopy OutageKind = "awaits_complete_copy"
	// AwaitsAnyCopy means that no copy is complete, and the queue continues with a loss when a copy that may have messages returns.
	AwaitsAnyCopy OutageKind = "awaits_any_copy"
	// AwaitsOperator means that no copy is complete, and the queue accepts a loss only from an operator.
	AwaitsOperator OutageKind = "awaits_operator"
)

// EndsByItself reports whether the queue continues even if no node returns and no operator acts.
func (k OutageKind) EndsByItself() bool {
	return k == Resumes || k == ResumesAfterWait || k == FallsBack
}

// Outage says what a queue that is down waits for.
type Outage struct {
	Kind OutageKind
	// From lists the running nodes whose copies can continue the queue. One of them does so if the outage ends by itself. Otherwise an
	// operator can promote one of them, with a loss.
	From []string
	// Awaited lists the absent nodes that have better copies than the nodes in From. One of them is enough.
	Awaited []string
	// TooFewCopies means that fewer members are up than a confirm needs, so the queue will at first run without confirming.
	TooFewCopies bool
}

// OutageOf predicts from a queue's record how its outage ends. It asks the functions by which the copies and the metadata decide. The
// prediction holds until the record changes, as it does when a node comes or goes, or a copy reports that its disk is damaged.
func OutageOf(q *state.Queue) Outage {
	if q.Status != state.QueueDown {
		return Outage{}
	}
	// While a queue is down, each member whose node is up is joining.
	var complete, everInView membersByPresence
	for _, m := range q.Members {
		if q.Vouches(m.Node) {
			complete.add(m)
		}
		if m.JoinIndex != 0 {
			everInView.add(m)
		}
	}
	o := Outage{TooFewCopies: q.MembersUp() < q.MinCopies()}
	switch {
	// Several candidates compare their histories with each other, so only a single one waits for the last master.
	case len(complete.up) == 1 && (&Recovery{Queue: q, Self: complete.up[0]}).AwaitsMaster():
		o.Kind, o.From, o.Awaited = ResumesAfterWait, complete.up, []string{q.Master}
	case len(complete.up) > 0:
		o.Kind, o.From = Resumes, complete.up
	case q.Fallback() != "":
		o.Kind, o.From, o.Awaited = FallsBack, []string{q.Fallback()}, complete.away
	case len(complete.away) > 0:
		o.Kind, o.From, o.Awaited = AwaitsCompleteCopy, everInView.up, complete.away
	default:
		o.Kind, o.From, o.Awaited = AwaitsOperator, everInView.up, q.AwaitedNodes()
		if len(o.From) == 0 && len(o.Awaited) == 0 {
			o.Awaited = everInView.away
		}
		if q.AcceptsIncompleteCopy() && len(o.Awaited) > 0 {
			o.Kind = AwaitsAnyCopy
		}
	}
	return o
}

// membersByPresence sorts the nodes of some members by whether they are up.
type membersByPresence struct{ up, away []string }

func (p *membersByPresence) add(m state.Member) {
	if m.State == state.MemberAway {
		p.away = append(p.away, m.Node)
	} else {
		p.up = append(p.up, m.Node)
	}
}
