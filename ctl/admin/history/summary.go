package history

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// This file words the summary of an incident. A draft is an incident that is being assembled: its causes are the events of nodes,
// conditions or policies, and its Events are their effects on queues.

// describe sets the incident's Severity, and its Text to a summary of a few sentences. lossNearby says that messages were lost while the
// incident lasted, whatever the cause.
func (d *draft) describe(lossNearby bool) {
	d.Severity = Note
	var sentences []string
	switch {
	case len(d.causes) == 0 && len(d.Events) == 1:
		d.effects() // called only to raise the severity
		sentences = []string{d.Events[0].Text}
	case len(d.causes) == 0 && !slices.ContainsFunc(d.Events, func(e Event) bool { return e.Kind != Return }): // the log has dropped the loss
		sentences = []string{d.Events[len(d.Events)-1].Text}
	case len(d.causes) == 0:
		sentences = []string{strings.Join(d.effects(), ", ")}
	case d.ofNode():
		sentences = d.describeNodeIncident(lossNearby)
	case d.Kind == VHostDeleted, d.Kind == Change:
		sentences = []string{d.causes[0].Text}
	case d.Kind == PolicyChange:
		d.Ended = 0
		sentences = []string{d.causes[len(d.causes)-1].Text, d.describeRepeats(""), strings.Join(d.effects(), ", ")}
	default:
		sentences = d.describeCondition()
	}
	for _, s := range sentences {
		if s == "" {
			continue
		}
		// A sentence gets a capital letter unless it begins with a node's name.
		if !slices.ContainsFunc(d.nodes(), func(node string) bool { return node != "" && strings.HasPrefix(s, node) }) {
			s = strings.ToUpper(s[:1]) + s[1:]
		}
		d.Text = strings.TrimSpace(d.Text + " " + strings.TrimSuffix(s, ".") + ".")
	}
}

func (d *draft) raiseSeverity(to Severity) {
	if d.Severity != Critical {
		d.Severity = to
	}
}

// describeNodeIncident returns the sentences for an incident about nodes: what happened to them, the effects on queues, and how long they were away.
func (d *draft) describeNodeIncident(lossNearby bool) []string {
	var happenings []string
	several := len(d.nodes()) > 1
	for i, e := range d.causes {
		happening := map[Reason]string{Died: "died", Silent: "stopped answering", Restarted: "restarted", Joined: "joined the cluster"}[e.Reason]
		switch {
		case e.Reason == Died, e.Reason == Silent:
			d.raiseSeverity(Critical)
		case e.Reason == Restarted:
			d.raiseSeverity(Warning)
		case i > 0 && (e.Kind == NodeUp || e.Reason == ConditionEnded): // describeAbsence reports the return
			continue
		case happening == "" && e.Kind == NodeUp:
			happening = "started"
		case happening == "":
			happening = strings.TrimPrefix(e.Text, e.Node+" ")
		}
		if several && e.Index != d.causes[0].Index { // this event concerns only one of the nodes, so name it
			happening = e.Node + " " + happening
		} else if several && i > 0 {
			continue
		}
		happenings = append(happenings, happening)
	}
	effects := d.effects()
	// Add a statement about losses, unless something was or may have been lost, or the incident begins with a node coming up. d.scope
	// qualifies the statement if only some virtual hosts are shown.
	switch {
	case lossNearby, d.queues(Loss) > 0, d.queues(MessagesInDoubt) > 0, d.queues(QueueDeleted) > 0, d.Kind == NodeUp:
	case d.queues(QueueDown) > 0 && slices.ContainsFunc(d.causes, func(e Event) bool { return e.Reason == Removed }):
		effects = append(effects, "what only the removed nodes had is lost")
	case d.queues(QueueDown) > 0, d.queues(QueueUp) > 0: // whether anything was lost depends on the node's disk and its transient messages
		effects = append(effects, "no loss is known"+d.scope)
	default:
		effects = append(effects, "nothing was lost"+d.scope)
	}
	return []string{joinWithAnd(d.nodes()) + " " + strings.Join(slices.Compact(happenings), ", then "), strings.Join(effects, ", "), d.describeAbsence()}
}

// describeAbsence says how long the nodes were away, where that is known.
func (d *draft) describeAbsence() string {
	away, several := d.away(), len(d.nodes()) > 1
	switch {
	case len(away) > 1:
		return joinWithAnd(away) + " are not back in service"
	case len(away) == 1 && several:
		return away[0] + " is not back in service"
	case len(away) == 1:
		return "it is not back in service"
	case len(d.causes) == 1 || d.causes[len(d.causes)-1].Reason == Removed:
		return ""
	case d.recordedLate:
		return "this was recorded only when the cluster ran again, and the gap in the charts shows when it began"
	case several:
		return "all were back after " + d.durationText()
	}
	return "it was back after " + d.durationText()
}

func joinWithAnd(names []string) string {
	if last := len(names) - 1; last > 0 {
		return strings.Join(names[:last], ", ") + " and " + names[last]
	}
	return strings.Join(names, "")
}

// describeCondition returns the sentences for a condition that begins and ends, such as an alarm.
func (d *draft) describeCondition() []string {
	first := d.causes[0]
	if first.Reason != ConditionEnded {
		d.raiseSeverity(map[Kind]Severity{Alarm: Critical, Pause: Critical, Certificate: Critical, Bridge: Warning, Detour: Warning}[d.Kind])
	}
	story := []string{first.Text, d.describeRepeats(ConditionBegan)}
	if d.Ended > d.Time {
		story = append(story, "it ended after "+d.durationText())
	}
	return story
}

// describeRepeats says how often a cause with this reason occurred, or returns "" if less than twice.
func (d *draft) describeRepeats(reason Reason) string {
	times := 0
	for _, e := range d.causes {
		if e.Reason == reason {
			times++
		}
	}
	if times < 2 {
		return ""
	}
	return fmt.Sprintf("this happened %d times", times)
}

func (d *draft) durationText() string {
	switch took := time.Duration(d.Ended-d.Time) * time.Millisecond; {
	case took < 2*time.Minute:
		return pluralise(max(1, int(took.Round(time.Second).Seconds())), "second", "seconds")
	case took < 2*time.Hour:
		return pluralise(int(took.Round(time.Minute).Minutes()), "minute", "minutes")
	default:
		return pluralise(int(took.Round(time.Hour).Hours()), "hour", "hours")
	}
}

// effects returns clauses that count the affected queues, and raises the severity accordingly.
func (d *draft) effects() (clauses []string) {
	awaiting, whole := d.lossesEndingIn(ConditionBegan), d.lossesEndingIn(ConditionEnded)+d.lossesEndingIn(Withdrawn)
	dropped := d.queues(MirrorDropped)
	if len(d.causes) > 0 {
		dropped = 0
	}
	for _, effect := range []struct {
		queues    int
		one, many string
		severity  Severity
	}{
		{d.queues(Promotion), "moved", "moved", d.Severity},
		{d.queues(QueueDown), "went down", "went down", Critical},
		{d.queues(QueueUp), "came back", "came back", d.Severity},
		{d.queues(QueueDeleted), "was deleted with its messages", "were deleted with their messages", Critical},
		{d.queues(Loss) - awaiting - whole, "lost messages or may have", "lost messages or may have", Critical},
		{d.queues(MessagesInDoubt), "had possibly confirmed messages quarantined", "had possibly confirmed messages quarantined", Warning},
		{awaiting, "lacks messages that may still return", "lack messages that may still return", Critical},
		{whole, "lacked messages only for a while", "lacked messages only for a while", Warning},
		{dropped, "lost a mirror", "lost a mirror", Warning},
	} {
		if effect.queues <= 0 {
			continue
		}
		d.raiseSeverity(effect.severity)
		if len(clauses) == 0 {
			effect.one, effect.many = "queue "+effect.one, "queues "+effect.many
		}
		clauses = append(clauses, pluralise(effect.queues, effect.one, effect.many))
	}
	return clauses
}

// queues counts the incident's queues that have an event of a kind.
func (d *draft) queues(kind Kind) (n int) {
	named := map[[2]string]bool{}
	for _, e := range d.Events {
		switch {
		case e.Kind != kind:
		case e.Queue == "": // a summary that stands for several queues
			n += max(e.Queues, 1)
		default:
			named[[2]string{e.VHost, e.Queue}] = true
		}
	}
	if kind == Loss { // each master also reports the loss that a summary stands for
		return max(n, len(named))
	}
	return n + len(named)
}
