package report

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"warren/bench/measure"
	"warren/bench/report/internal/chart"
)

// leastLatency is where the axes of latencies begin, in milliseconds.
const leastLatency = 0.1

// picture is an SVG chart with its file name, without the extension.
type picture struct {
	name string
	svg  []byte
}

// Pictures draws the results as SVG files into a directory, and returns the names of the files.
func Pictures(dir string, results []*measure.Result) ([]string, error) {
	return draw(dir, allPictures(Rows(results)))
}

func allPictures(rows []Row) []picture {
	return slices.Concat(bars(rows), overTime(rows), stalls(rows))
}

// summaryPictures returns the charts that show what no single figure can: the waits of a queue's clients during a synchronisation, with
// each broker's default strategy.
func summaryPictures(rows []Row) []picture {
	rows = slices.DeleteFunc(rows, func(row Row) bool {
		r := row.Runs[0]
		return !deep(10_000, measure.StrategyOnline)(r) && (r.Peer == "warren" || !deep(10_000, measure.StrategyBlocking)(r))
	})
	return slices.DeleteFunc(overTime(rows), func(p picture) bool { return !strings.HasSuffix(p.name, "-queue") })
}

func draw(dir string, pictures []picture) ([]string, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, fmt.Errorf("make the directory of the pictures: %w", err)
	}
	var names []string
	for _, p := range pictures {
		name := p.name + ".svg"
		if err := os.WriteFile(filepath.Join(dir, name), p.svg, 0o644); err != nil {
			return nil, fmt.Errorf("write a picture: %w", err)
		}
		names = append(names, name)
	}
	return names, nil
}

var notInNames = regexp.MustCompile(`[^a-z0-9]+`)

func fileName(s string) string {
	return strings.Trim(notInNames.ReplaceAllString(strings.ToLower(s), "-"), "-")
}

// bars draws a pair of bar charts for each throughput measurement: its rate, and its CPU time per message.
func bars(rows []Row) (out []picture) {
	seen := map[string]bool{}
	for _, r := range rows {
		if r.Runs[0].Measurement != "throughput" || seen[r.Work] {
			continue
		}
		seen[r.Work] = true
		for _, f := range []struct {
			name, title string
			value       func(*measure.Result) float64
		}{
			{"throughput", "confirmed messages per second", func(r *measure.Result) float64 { return r.ConfirmedPerSec }},
			{"cpu", "CPU time of all nodes per message, µs", func(r *measure.Result) float64 { return r.CPU }},
		} {
			name := fileName(f.name + " " + strings.TrimPrefix(r.Work, "throughput "))
			out = append(out, picture{name, chart.Bars(f.title+" ("+r.Work+")", barsOf(rows, r.Work, f.value))})
		}
	}
	return out
}

func barsOf(rows []Row, work string, value func(*measure.Result) float64) (out []chart.Bar) {
	for _, r := range rows {
		if r.Work == work {
			mid, _, _ := median(r.Runs, value)
			out = append(out, chart.Bar{Name: r.Label, Value: mid, Text: short(mid)})
		}
	}
	return out
}

// short formats v with one decimal, or with none from 100 on.
func short(v float64) string {
	if v >= 100 {
		return fmt.Sprintf("%.0f", v)
	}
	return fmt.Sprintf("%.1f", v)
}

// overTime draws the latency over time during each synchronisation or failure, from the first run of each row.
func overTime(rows []Row) (out []picture) {
	for _, row := range rows {
		r := row.Runs[0]
		name := fileName(row.Label + " " + row.Work)
		switch {
		case r.Sync != nil:
			for _, side := range []struct {
				name string
				b    measure.Beside
			}{{"queue", r.Sync.Queue}, {"neighbour", r.Sync.Neighbour}} {
				p := timeline(row.Label+": "+row.Work+" ("+side.name+")", side.b.ConfirmSeries, side.b.DeliverSeries)
				p.Shaded, p.From, p.To = "synchronising", r.Sync.BeganAt, r.Sync.EndedAt
				out = append(out, picture{name + "-" + side.name, p.SVG()})
			}
		case r.Failover != nil:
			out = append(out, picture{name, timeline(row.Label+": "+row.Work, r.ConfirmSeries, r.DeliverSeries).SVG()})
		}
	}
	return out
}

func timeline(title string, confirms, deliveries []measure.Point) chart.Plot {
	p := chart.Plot{Title: title, X: "seconds", Y: "worst latency of 10 ms, ms", Least: leastLatency}
	for _, l := range []struct {
		name   string
		points []measure.Point
	}{{"confirm", confirms}, {"delivery", deliveries}} {
		line := chart.Line{Name: l.name}
		for _, pt := range l.points {
			line.Points = append(line.Points, chart.Point{X: pt.At, Y: pt.MS})
		}
		if len(line.Points) == 0 {
			continue
		}
		if first := line.Points[0].X; len(p.Lines) == 0 || first < p.Start {
			p.Start = first
		}
		p.Lines = append(p.Lines, line)
	}
	return p
}

// stalls charts the longest wait for a confirm during a synchronisation against the queue's depth, with a line for each target, message
// size, strategy and batch size.
func stalls(rows []Row) []picture {
	p := chart.Plot{
		Title: "longest wait for a confirm while the queue is synchronised", X: "messages in the queue", Y: "ms", Least: leastLatency,
	}
	for _, row := range rows {
		r := row.Runs[0]
		if r.Sync == nil {
			continue
		}
		name := row.Label + strings.TrimPrefix(row.Work, fmt.Sprintf("sync %d", r.Params.Depth))
		i := slices.IndexFunc(p.Lines, func(l chart.Line) bool { return l.Name == name })
		if i < 0 {
			i, p.Lines = len(p.Lines), append(p.Lines, chart.Line{Name: name, Marks: true})
		}
		mid, _, _ := median(row.Runs, func(r *measure.Result) float64 { return r.Sync.Queue.ConfirmDuring.Max })
		p.Lines[i].Points = append(p.Lines[i].Points, chart.Point{X: float64(r.Params.Depth), Y: mid})
	}
	if p.Lines == nil {
		return nil
	}
	return []picture{{"sync-stall-against-depth", p.SVG()}}
}

var brokerName = strings.NewReplacer("warren", "Warren", "rabbitmq4", "RabbitMQ", "rabbitmq", "RabbitMQ")

// heading says what was measured, and on which machine.
func heading(w io.Writer, results []*measure.Result) error {
	var versions, machines []string
	for _, r := range results {
		if v := strings.TrimSpace(brokerName.Replace(r.Peer) + " " + r.Version); r.Version != "" && !slices.Contains(versions, v) {
			versions = append(versions, v)
		}
		if r.Machine != "" && !slices.Contains(machines, r.Machine) {
			machines = append(machines, r.Machine)
		}
	}
	_, err := fmt.Fprintf(w, `# Benchmarks

Written by `+"`make bench`"+` from %d runs of %s.
Hardware: %s.
`, len(results), strings.Join(versions, ", "), strings.Join(machines, "; "))
	if err != nil {
		return fmt.Errorf("write the heading: %w", err)
	}
	return nil
}

const method = `
## Method

The nodes and the client share one machine and its disk, and the clusters take turns. Each has three nodes, with a copy of
every queue on each; RabbitMQ's mirrored queues have ` + "`x-queue-version`" + ` 2, and Warren's have the default ` + "`confirm-when: stored`" + `.
The links between Warren's nodes are encrypted, as they are by default between hosts, unless a row says otherwise. RabbitMQ's links are not.
Messages are persistent, confirmed and acknowledged one by one, and have 1 KiB unless noted.
The client is the unmodified amqp091-go, unless a row says otherwise. Under the loads, publishers use the master's node and consumers another one.
Every run for throughput and failover checks that all confirmed messages arrive. After the last synchronisation the master is killed, and a mirror's
messages are counted.

Each figure is the median of three runs, unless it says otherwise, with the smallest and the largest in brackets. A dash was not measured, or
the broker has no such operation. Messages per second are the lower of confirms and deliveries. A window is how many publishes may be
unconfirmed; where one is named, it is the best for that broker among those of the row's commands. The bare chain is three processes without
protocol, queue or consumer: they pass bytes on, sync them in groups and acknowledge them.
`

// resultsFile matches the flag --json, which is left out of printed commands because it does not affect a measurement.
var resultsFile = regexp.MustCompile(` --json \S+`)

// Document writes a page in Markdown: the headline, tables of all results, the commands, and the pictures, which it draws into dir.
// failures describes the measurements that failed.
func Document(w io.Writer, dir string, results []*measure.Result, failures []string) error {
	return document(w, dir, allPictures(Rows(results)), results, results, failures)
}

// Summary is Document with each measurement shown once: the tables have only the results that the headline lacks, and there are
// few pictures.
func Summary(w io.Writer, dir string, results []*measure.Result, failures []string) error {
	rest := slices.DeleteFunc(slices.Clone(results), func(r *measure.Result) bool { return inHeadline(r) || inEveryday(r) })
	return document(w, dir, summaryPictures(Rows(results)), results, rest, failures)
}

func document(w io.Writer, dir string, pictures []picture, results, detailed []*measure.Result, failures []string) error {
	names, err := draw(dir, pictures)
	if err != nil {
		return err
	}
	if err := heading(w, results); err != nil {
		return err
	}
	// The pictures of the headline's synchronisations lead the page, and all others end it.
	var first, last string
	leading := summaryPictures(Rows(slices.DeleteFunc(slices.Clone(results), func(r *measure.Result) bool {
		return !inHeadline(r)
	})))
	for i, drawn := range pictures {
		image := fmt.Sprintf("\n![%s](%s/%s)\n", drawn.name, filepath.Base(dir), names[i])
		if slices.ContainsFunc(leading, func(p picture) bool { return p.name == drawn.name }) {
			first += image
		} else {
			last += image
		}
	}
	if err := Headline(w, results, first); err != nil {
		return err
	}
	if err := Everyday(w, results); err != nil {
		return err
	}
	if err := Markdown(w, detailed); err != nil {
		return err
	}
	var out strings.Builder
	if len(failures) > 0 {
		out.WriteString("\nWhat failed, and is missing above or has fewer runs:\n\n```\n" + strings.Join(failures, "\n") + "\n```\n")
	}
	out.WriteString(method + "\nCommands:\n\n```\n")
	for i, command := range commands(results) {
		fmt.Fprintf(&out, "%2d  %s\n", i+1, resultsFile.ReplaceAllString(command, ""))
	}
	out.WriteString("```\n" + last)
	_, err = io.WriteString(w, out.String())
	return errors.Join(err)
}
