package trace

import (
	_ "embed" // for pageText
	"fmt"
	"html/template"
	"io"
	"slices"
	"time"
)

//go:embed page.html
var pageText string

var pageTemplate = template.Must(template.New("page").Parse(pageText))

// lane is a row of the timeline: a node, a queue or a message.
type lane struct {
	Name string
	Bars []bar
}

// bar is a span or a moment in a lane. Its place is in per cent of the picture's width.
type bar struct {
	Left, Width  float64
	Class        string
	Label, Title string
	line         Line
	until        time.Duration
}

// picture shows the lanes for a span of time.
type picture struct {
	Title string
	Ticks []bar
	Lanes []lane
}

type row struct{ At, Class, Text string }

// Page writes a page of HTML that needs no other file: the timeline as a whole and around the first complaint's
// message, the story, and what the nodes logged near it.
func (t Trace) Page(w io.Writer, title string) error {
	if len(t) == 0 {
		return fmt.Errorf("the trace of %s is empty", title)
	}
	complaint, failed := t.Complaint("")
	way, end := t.Way(complaint), t[len(t)-1].At
	lanes := t.lanes(way, end)
	pictures := []picture{draw("The whole history", lanes, 0, end)}
	from, to := end, end
	if len(way) > 0 {
		from, to = way[0].At, way[len(way)-1].At
	} else if failed {
		from, to = complaint.At, complaint.At
	}
	margin := time.Second + (to-from)/10
	from, to = max(0, from-margin), to+margin
	if len(way) > 0 {
		pictures = append(pictures, draw("The way of message "+way[0].Subject, lanes, from, to))
	}
	var story, log []row
	for _, l := range t.plot(complaint) {
		story = append(story, row{seconds(l.At), string(l.Kind), l.Sentence()})
	}
	for _, l := range t.Of(Log) {
		if l.At >= from && l.At <= to {
			log = append(log, row{At: seconds(l.At), Text: l.Text})
		}
	}
	err := pageTemplate.Execute(w, map[string]any{
		"Title": title, "Hash": t.Hash(), "Complaint": complaint.Text, "Pictures": pictures, "Story": story, "Log": log,
	})
	if err != nil {
		return fmt.Errorf("write the page of %s: %w", title, err)
	}
	return nil
}

// lanes are the nodes with their faults, the queues with their masters, and the message.
func (t Trace) lanes(way Trace, end time.Duration) (lanes []lane) {
	var nodes, queues []string
	for _, l := range t {
		if l.Kind == Log || l.Kind == Fault {
			nodes = append(nodes, l.Subject)
		} else if l.Kind == Master {
			queues = append(queues, l.Subject)
		}
	}
	slices.Sort(nodes)
	slices.Sort(queues)
	nodes = slices.Compact(nodes)
	faults, masters := t.Of(Fault, Mend), t.Of(Master)
	for _, node := range nodes {
		lanes = append(lanes, lane{node, faults.spans(Fault, node, end, func(Line) string { return "fault" })})
	}
	for _, queue := range slices.Compact(queues) {
		colour := func(l Line) string { return fmt.Sprint("node", slices.Index(nodes, l.Text)+1) }
		lanes = append(lanes, lane{"queue " + queue, masters.spans(Master, queue, end, colour)})
	}
	if len(way) > 0 {
		message := lane{Name: "message " + way[0].Subject}
		for i, l := range way {
			message.Bars = append(message.Bars, bar{Class: "step", Label: fmt.Sprint(i + 1), line: l, until: l.At})
		}
		lanes = append(lanes, message)
	}
	return lanes
}

// spans are the bars of a subject. A fault lasts until it is mended, and a master until the next one.
func (t Trace) spans(kind Kind, subject string, end time.Duration, class func(Line) string) (bars []bar) {
	for i, l := range t {
		if l.Kind != kind || l.Subject != subject {
			continue
		}
		b := bar{Class: class(l), Label: l.Text, line: l, until: end}
		ends := func(o Line) bool {
			return o.Subject == subject && (o.Kind == Master || o.Kind == Mend && o.Text == l.Text)
		}
		if next := slices.IndexFunc(t[i+1:], ends); next >= 0 {
			b.until = t[i+1+next].At
		}
		bars = append(bars, b)
	}
	return bars
}

func draw(title string, lanes []lane, from, to time.Duration) picture {
	const ticks = 10
	place := func(at time.Duration) float64 {
		return float64(int(1e4*float64(min(max(at, from), to)-from)/float64(max(to-from, 1)))) / 100
	}
	p := picture{Title: title}
	for i := range time.Duration(ticks) {
		at := from + (to-from)*i/ticks
		p.Ticks = append(p.Ticks, bar{Left: place(at), Label: fmt.Sprintf("%.1f s", at.Seconds())})
	}
	for _, l := range lanes {
		shown := lane{Name: l.Name}
		for _, b := range l.Bars {
			if b.until >= from && b.line.At <= to {
				b.Left, b.Title = place(b.line.At), seconds(b.line.At)+": "+b.line.Sentence()
				b.Width = place(b.until) - b.Left
				shown.Bars = append(shown.Bars, b)
			}
		}
		p.Lanes = append(p.Lanes, shown)
	}
	return p
}
