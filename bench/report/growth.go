package report

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"warren/bench/measure"
	"warren/bench/report/internal/chart"
)

const growthHead = `# Growth

This page shows what a cluster of three nodes costs as it gets more queues, clients and messages. It was written by
` + "`%s`" + ` from one run each of %s.
Hardware: %s.

Each table has a new cluster, with all nodes and the clients on that one machine. Fifteen clients make the things at the same time. Then the
nodes rest for five seconds, in which their memory and processor time are read. The processor time is that of all
nodes, and includes their statistics and what they are still writing to disk. RabbitMQ's rows end where the next size would take minutes.

The throughput is measured as in [Benchmarks](README.md), which has the rates themselves: the unmodified Go client publishes
persistent messages of 1 KiB with confirms to a mirrored queue, while a consumer on another node acknowledges each. The tables give it as a
percentage of the same broker's throughput in its first row. **That column only shows whether the throughput collapses.** Each figure
compares two single runs of a few seconds, which can differ by half by chance. A figure above 100 is such noise, and no gain.
`

// figure is a column in the table of a curve. A curve measures a cluster as it gets more and more objects of one kind, such as queues.
type figure struct {
	name  string
	file  string  // part of the file name of the figure's chart for the curve of queues; empty if it has no chart
	least float64 // where the picture's axis begins
	rare  bool    // only some curves measure it
	of    func(measure.Step) float64
}

var figures = []figure{
	{"ms to make them", "time", 1, false, func(s measure.Step) float64 { return 1000 * s.Seconds }},
	{"MB of the largest node", "", 0, false, func(s measure.Step) float64 { return s.MB }},
	{"per cent of a processor at rest", "", 0, false, func(s measure.Step) float64 { return s.IdlePercent }},
	{"throughput, per cent", "", 0, false, func(s measure.Step) float64 { return s.PerSecond }},
	{"ms from a node's death to the next confirm", "failover", 1, true, func(s measure.Step) float64 { return s.FailoverMS }},
	{"ms that a small message waited at most", "", 0, true, func(s measure.Step) float64 { return s.WaitMS }},
}

// Growth writes the Markdown page of the curves that were measured. It draws their charts into the directory pictures, which must be next
// to the page, or draws none if pictures is empty.
func Growth(w io.Writer, pictures, command, machine string, all []measure.Step) (err error) {
	page := fmt.Sprintf(growthHead, command, brokersOf(all), machine)
	for _, c := range measure.Curves() {
		steps := slices.DeleteFunc(slices.Clone(all), func(s measure.Step) bool { return s.Curve != c.Name })
		if len(steps) == 0 {
			continue
		}
		ratesToShares(steps)
		measured := slices.DeleteFunc(slices.Clone(figures), func(f figure) bool { return f.rare && f.of(steps[0]) == 0 })
		page += fmt.Sprintf("\n## %s\n\n%s\n\n%s", c.Title, c.About, growthTable(steps, measured))
		for _, f := range measured {
			if pictures == "" || f.file == "" || c.Name != "queues" {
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

// brokersOf names the brokers with their versions.
func brokersOf(steps []measure.Step) string {
	var names []string
	for _, s := range steps {
		if name := s.Peer + " " + s.Version; !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return strings.Join(names, " and ")
}

// ratesToShares turns each throughput into a percentage of the same broker's first step, so that the manual states absolute message rates
// in only one place.
func ratesToShares(steps []measure.Step) {
	var first float64
	for i, s := range steps {
		if i == 0 || s.Peer != steps[i-1].Peer {
			first = s.PerSecond
		}
		steps[i].PerSecond = 100 * s.PerSecond / first
	}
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

// plot charts a figure with one line for each broker. A broker's steps must be adjacent in steps.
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
