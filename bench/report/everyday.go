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

// Everyday writes the table that compares the clusters under the everyday loads.
func Everyday(w io.Writer, results []*measure.Result) error {
	if !slices.ContainsFunc(results, inEveryday) {
		return nil
	}
	out := `
## Everyday loads

Units of work per second. Clients spread over the nodes. Queues are mirrored, or quorum queues on RabbitMQ 4, unless a row says otherwise.
The ratios are Warren's median divided by that of each RabbitMQ. Processor time is that of Warren's nodes together.

| load | one unit | Warren | RabbitMQ, mirrored | RabbitMQ 4, quorum | ratios | µs per unit |
|` + strings.Repeat(" --- |", 7) + "\n"
	weakest, least := "", math.Inf(1)
	for _, l := range measure.Loads {
		warren, mirrored, quorum := everydayRuns(results, l, 0), everydayRuns(results, l, 1), everydayRuns(results, l, 2)
		if len(warren)+len(mirrored)+len(quorum) == 0 {
			continue
		}
		a, b := ratio(warren, mirrored), ratio(warren, quorum)
		rate, spent := row{value: perSecond}, row{value: cpu}
		out += fmt.Sprintf("| `%s` | %s | %s | %s | %s | %s; %s | %s |\n", l.Name, l.What,
			rate.cell(warren), rate.cell(mirrored), rate.cell(quorum), ratioText(a), ratioText(b), spent.cell(warren))
		if min(a, b) < least {
			weakest, least = l.Name, min(a, b)
		}
	}
	if weakest != "" {
		out += fmt.Sprintf("\nBeside the faster RabbitMQ, Warren is weakest at `%s`.\n", weakest)
	}
	if _, err := io.WriteString(w, out); err != nil {
		return fmt.Errorf("write the everyday loads: %w", err)
	}
	return nil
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

// ratio is infinite if either side was not measured.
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
