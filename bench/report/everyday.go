package report

import (
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"time"

	"warren/bench/measure"
)

func perSecond(r *measure.Result) float64 { return r.Everyday.PerSec }

func everydayColumns() []column {
	return []column{
		{"units/s", "%.0f", perSecond},
		{"nodes µs/unit", "%.0f", cpu},
		{"client µs/unit", "%.0f", func(r *measure.Result) float64 { return r.ClientCPU }},
	}
}

// inEveryday reports whether the table of everyday loads has a figure from r.
func inEveryday(r *measure.Result) bool { return r.Everyday != nil && columnOf(r) >= 0 }

// Everyday writes the table that compares the clusters under the everyday loads, which imitate typical applications.
func Everyday(w io.Writer, results []*measure.Result) error {
	if !slices.ContainsFunc(results, inEveryday) {
		return nil
	}
	const introduction = `
## Everyday loads

Units of work per second. Clients spread over the nodes. Queues are mirrored, or quorum queues on RabbitMQ 4, unless a row says otherwise.
The ratios are Warren's median divided by that of each RabbitMQ. Processor time is that of Warren's nodes together.
`
	if _, err := io.WriteString(w, introduction+everydayTable(results)); err != nil {
		return fmt.Errorf("write the everyday loads: %w", err)
	}
	return nil
}

// everydayTable returns the Markdown table of the everyday loads. It has a column for RabbitMQ's queue version 1 only if that was measured.
func everydayTable(results []*measure.Result) string {
	peers := []int{mirroredColumn, quorumColumn}
	if slices.ContainsFunc(results, func(r *measure.Result) bool { return inEveryday(r) && columnOf(r) == versionOneColumn }) {
		peers = slices.Insert(peers, 0, versionOneColumn)
	}
	out := "\n| load | one unit | Warren |"
	for _, column := range peers {
		out += " " + headlineColumns[column].title + " |"
	}
	out += " ratios | µs per unit |\n|" + strings.Repeat(" --- |", 5+len(peers)) + "\n"
	weakest, least := "", math.Inf(1)
	for _, l := range measure.Loads {
		if !slices.ContainsFunc(results, func(r *measure.Result) bool { return inEveryday(r) && r.Params.Load == l.Name }) {
			continue
		}
		line, lowest := everydayLine(results, l, warrenColumn, peers)
		out += line
		if lowest < least {
			weakest, least = l.Name, lowest
		}
		if len(everydayRuns(results, l, consumedColumn)) > 0 {
			line, _ = everydayLine(results, l, consumedColumn, peers)
			out += line
		}
	}
	if weakest != "" {
		out += fmt.Sprintf("\nBeside the fastest RabbitMQ, Warren is weakest at `%s`.\n", weakest)
	}
	return out
}

// everydayLine returns the table's line for a load on one of Warren's columns, and the lowest of its ratios to the peers.
func everydayLine(results []*measure.Result, l measure.Load, own int, peers []int) (line string, lowest float64) {
	rate, spent := row{value: perSecond}, row{value: cpu}
	warren, what := everydayRuns(results, l, own), l.What
	if own == consumedColumn {
		what = "the same with `stored-or-consumed`"
	}
	line, lowest = fmt.Sprintf("| `%s` | %s | %s |", l.Name, what, rate.cell(warren)), math.Inf(1)
	var ratios []string
	for _, column := range peers {
		other := everydayRuns(results, l, column)
		line += " " + rate.cell(other) + " |"
		quotient := ratio(warren, other)
		ratios, lowest = append(ratios, ratioText(quotient)), min(lowest, quotient)
	}
	return line + fmt.Sprintf(" %s | %s |\n", strings.Join(ratios, "; "), spent.cell(warren)), lowest
}

// everydayRuns are the longest runs of a load on the cluster of one of headlineColumns.
func everydayRuns(results []*measure.Result, l measure.Load, column int) []*measure.Result {
	runs := slices.DeleteFunc(slices.Clone(results), func(r *measure.Result) bool {
		return !inEveryday(r) || r.Params.Load != l.Name || columnOf(r) != column
	})
	var longest time.Duration
	for _, r := range runs {
		longest = max(longest, r.Params.Duration)
	}
	return slices.DeleteFunc(runs, func(r *measure.Result) bool { return r.Params.Duration < longest })
}

// ratio divides the median rate of own by that of other. It returns infinity if either was not measured.
func ratio(own, other []*measure.Result) float64 {
	if len(own) == 0 || len(other) == 0 {
		return math.Inf(1)
	}
	a, _, _ := median(own, perSecond)
	b, _, _ := median(other, perSecond)
	return a / b
}

func ratioText(r float64) string {
	if math.IsInf(r, 1) {
		return notMeasured
	}
	return fmt.Sprintf("%.2f", r)
}
