// Package trace is the record of one history of the simulation: a text file with a line for everything that happened.
// The history's process only appends to it. Its hash, its story and its page are made from the file afterwards, so a
// history that panics or hangs has them, too.
package trace

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Kind says what a Line tells.
type Kind string

// The kinds of lines, each with its subject and its text.
const (
	Log     Kind = "log"     // a node; what it logged
	Note    Kind = "note"    // nothing; what an operator did, or a detail of a fault
	Fault   Kind = "fault"   // a node; the fault's name
	Mend    Kind = "mend"    // the same
	Master  Kind = "master"  // a queue; the node of its master, or nothing while it has none
	Client  Kind = "client"  // a message, or nothing; what a client did or saw
	Failure Kind = "failure" // the check; its complaint
	Served  Kind = "served"  // nothing; how long it took until all publishers had confirms again
)

// Line is one thing that happened.
type Line struct {
	At            time.Duration // since the history began
	Kind          Kind
	Subject, Text string
}

var (
	escape   = strings.NewReplacer(`\`, `\\`, "\n", `\n`, "\t", `\t`)
	unescape = strings.NewReplacer(`\\`, `\`, `\n`, "\n", `\t`, "\t")
)

// String is the line as it stands in the file, without its end.
func (l Line) String() string {
	return fmt.Sprintf("%s\t%s\t%s\t%s", l.At, l.Kind, escape.Replace(l.Subject), escape.Replace(l.Text))
}

// Trace is a whole history.
type Trace []Line

// Parse reads a file's text.
func Parse(text string) (Trace, error) {
	var t Trace
	for line := range strings.Lines(text) {
		fields := strings.Split(strings.TrimSuffix(line, "\n"), "\t")
		at, err := time.ParseDuration(fields[0])
		if err != nil || len(fields) != 4 {
			return t, fmt.Errorf("line %d is no line of a trace: %.80q", len(t)+1, line)
		}
		t = append(t, Line{at, Kind(fields[1]), unescape.Replace(fields[2]), unescape.Replace(fields[3])})
	}
	return t, nil
}

// Of are the lines of some kinds.
func (t Trace) Of(kinds ...Kind) Trace {
	return slices.DeleteFunc(slices.Clone(t), func(l Line) bool { return !slices.Contains(kinds, l.Kind) })
}

// stable leaves out the text of a complaint, which may name the size of the real heap.
func (l Line) stable() Line {
	if l.Kind == Failure {
		l.Text = ""
	}
	return l
}

// Hash is the same for two runs in which the same happened at the same times.
func (t Trace) Hash() string {
	h := sha256.New()
	for _, l := range t {
		fmt.Fprintln(h, l.stable())
	}
	return fmt.Sprintf("%x", h.Sum(nil)[:8])
}

// Difference shows the first line in which two runs differ, after those that lead to it. It is empty if there is none.
func Difference(a, b Trace) string {
	const context = 3
	same := 0
	for same < min(len(a), len(b)) && a[same].stable() == b[same].stable() {
		same++
	}
	if same == len(a) && same == len(b) {
		return ""
	}
	text := fmt.Sprintf("the first run (<) and the second (>) differ in line %d:\n", same+1)
	for _, l := range a[max(0, same-context):same] {
		text += fmt.Sprintf("  %s\n", l)
	}
	for i, t := range []Trace{a, b} {
		line := "(the run has ended)"
		if same < len(t) {
			line = t[same].String()
		}
		text += fmt.Sprintf("%c %s\n", "<>"[i], line)
	}
	return text
}
