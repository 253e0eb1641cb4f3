package report

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"warren/bench/chart"
	"warren/bench/measure"
)

const growthHead = `# Growth

What a cluster costs as it gets more queues, connections, consumers, bindings, vhosts, priorities and messages, and larger ones. Written by
` + "`%s`" + ` on %s; one run each.

Each curve has a new cluster, with all nodes and the clients on that one machine. Fifteen clients make the things at the same time. Then the
nodes rest, and their memory and processor time are read. Then the unmodified Go client publishes persistent messages with confirms to a
mirrored queue, and afterwards consumes as many; the rate counts both times. RabbitMQ's curves end where the next size would take minutes.
`

// figure is a column of a curve's table.
type figure struct {
	name  string
	file  string  // part of its picture's name; empty: it has none
	least float64 // where the picture's axis begins
	of    func(measure.Step) float64
}

var figures = []figure{
	{"ms to make them", "time", 1, func(s measure.Step) float64 { return 1000 * s.Seconds }},
	{"MB of the largest node", "memory", 10, func(s measure.Step) float64 { return s.MB }},
	{"per cent of a processor at rest", "", 0, func(s measure.Step) float64 { return s.IdlePercent }},
	{"messages per second", "rate", 100, func(s measure.Step) float64 { return s.PerSecond }},
	{"ms from a node's death to the next confirm", "failover", 1, func(s measure.Step) float64 { return s.FailoverMS }},
	{"ms that a small message waited at most", "wait", 1, func(s measure.Step) float64 { return s.WaitMS }},
}

// Growth writes the page of the curves that have steps. Their pictures go into the directory pictures, which is to stand beside the page;
// empty: there are none.
func Growth(w io.Writer, pictures, command, machine string, all []measure.Step) (err error) {
	page := fmt.Sprintf(growthHead, command, machine)
	for _, c := range measure.Curves() {
		steps := slices.DeleteFunc(slices.Clone(all), func(s measure.Step) bool { return s.Curve != c.Name })
		if len(steps) == 0 {
			continue
		}
		measured := slices.DeleteFunc(slices.Clone(figures), func(f figure) bool { return (f.file == "failover" || f.file == "wait") && f.of(steps[0]) == 0 })
		page += fmt.Sprintf("\n## %s%s\n\n%s\n\n%s", strings.ToUpper(c.Name[:1]), c.Name[1:], c.About, growthTable(steps, measured))
		for _, f := range measured {
			if pictures == "" || f.file == "" {
				continue
			}
			plot, name := f.plot(steps), fmt.Sprintf("growth-%s-%s.svg", c.Name, f.file)
			err = errors.Join(err, os.MkdirAll(pictures, 0o755), os.WriteFile(filepath.Join(pictures, name), plot.SVG(), 0o644))
			page += fmt.Sprintf("\n![%s](%s/%s)\n", plot.Title, filepath.Base(pictures), name)
		}
	}
	_, written := io.WriteString(w, page)
	return errors.Join(err, written)
}

func growthTable(steps []measure.Step, columns []figure) string {
	out := "| broker | " + steps[0].Curve + " |"
	for _, f := range columns {
		out += " " + f.name + " |"
	}
	out += "\n|" + strings.Repeat(" --- |", 2+len(columns)) + "\n"
	for _, s := range steps {
		out += fmt.Sprintf("| %s | %d |", s.Peer, s.Size)
		for _, f := range columns {
			out += " " + short(f.of(s)) + " |"
		}
		out += "\n"
	}
	return out
}

// plot has a line for each broker, whose steps follow each other.
func (f figure) plot(steps []measure.Step) chart.Plot {
	first := steps[0]
	p := chart.Plot{Title: first.Curve + ": " + f.name, X: first.Curve, Y: f.name, LogX: true, Start: float64(first.Size), Least: f.least}
	for i, s := range steps {
		if i == 0 || s.Peer != steps[i-1].Peer {
			p.Lines = append(p.Lines, chart.Line{Name: s.Peer, Marks: true})
		}
		line := &p.Lines[len(p.Lines)-1]
		line.Points = append(line.Points, chart.Point{X: float64(s.Size), Y: f.of(s)})
	}
	return p
}
