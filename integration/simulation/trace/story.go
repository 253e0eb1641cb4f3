package trace

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
)

var (
	messageName  = regexp.MustCompile(`\bp\d+\.\d+/\d+`)
	messagePlace = regexp.MustCompile(messageName.String() + `( in [^,:]*)?`)
	moment       = regexp.MustCompile(`^[\d.a-zµ]+s: `)
	timeout      = regexp.MustCompile(`^not within [^:]*: (.*?)( in spite of |: |$)`)
	logged       = regexp.MustCompile(`msg="([^"]*)"`)
	figure       = regexp.MustCompile(`\d[\d.hm]*([mµn]?s\b)?`)
)

// CheckOf names the check that has made a complaint. The name leaves out what differs between two failures of one
// check: the message, its queue, times and other figures.
func CheckOf(complaint string) string {
	const most = 100
	text, _, _ := strings.Cut(complaint, "\n")
	text = moment.ReplaceAllString(text, "")
	if m := timeout.FindStringSubmatch(text); m != nil {
		text = "not in time: " + m[1]
	} else if m := logged.FindStringSubmatch(text); m != nil {
		text = "a node logs: " + m[1]
	}
	text = figure.ReplaceAllString(messagePlace.ReplaceAllString(text, "a message"), "N")
	return fmt.Sprintf("%.*s", most, text)
}

// Fails says whether a check has complained.
func (t Trace) Fails(check string) bool {
	return slices.ContainsFunc(t, func(l Line) bool { return l.Kind == Failure && l.Subject == check })
}

// Complaint is the first failure of a check, or of any if that is empty.
func (t Trace) Complaint(check string) (Line, bool) {
	i := slices.IndexFunc(t, func(l Line) bool { return l.Kind == Failure && (check == "" || l.Subject == check) })
	if i < 0 {
		return Line{}, false
	}
	return t[i], true
}

// Way is what the clients did with the message that a complaint names.
func (t Trace) Way(complaint Line) Trace {
	name := messageName.FindString(complaint.Text)
	return slices.DeleteFunc(t.Of(Client), func(l Line) bool { return name == "" || l.Subject != name })
}

// plot are the lines that lead to a complaint: faults, operators' actions, changes of masters, and its message's way.
// It begins with the first queue. A note that is repeated, as by an operator who insists, stands once.
func (t Trace) plot(complaint Line) (plot Trace) {
	name, queues := messageName.FindString(complaint.Text), len(t.Of(Master)) > 0
	for _, l := range t {
		switch {
		case l == complaint:
			return append(plot, l)
		case l.Kind == Note && (len(plot) == 0 && queues || len(plot) > 0 && plot[len(plot)-1].Text == l.Text):
		case l.Kind == Note, l.Kind == Fault, l.Kind == Mend, l.Kind == Master:
			plot = append(plot, l)
		case l.Kind == Client && name != "" && l.Subject == name:
			plot = append(plot, l)
		}
	}
	return plot
}

// Sentence is the line for people.
func (l Line) Sentence() string {
	first, _, _ := strings.Cut(l.Text, "\n")
	switch {
	case l.Kind == Fault:
		return fmt.Sprintf("FAULT %s: %s", l.Text, l.Subject)
	case l.Kind == Mend:
		return fmt.Sprintf("the fault ends (%s: %s)", l.Text, l.Subject)
	case l.Kind == Master && l.Text == "":
		return fmt.Sprintf("queue %q has no master", l.Subject)
	case l.Kind == Master:
		return fmt.Sprintf("queue %q has its master on %s", l.Subject, l.Text)
	case l.Kind == Client && l.Subject != "":
		return fmt.Sprintf("message %s: %s", l.Subject, l.Text)
	case l.Kind == Failure:
		return "FAILURE " + first
	}
	return first
}

// Story tells how it came to a complaint.
func (t Trace) Story(complaint Line) string {
	var b strings.Builder
	for _, l := range t.plot(complaint) {
		fmt.Fprintf(&b, "%s  %.240s\n", seconds(l.At), l.Sentence())
	}
	return b.String()
}

func seconds(at time.Duration) string { return fmt.Sprintf("%8.3f s", at.Seconds()) }
