package report

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"warren/bench/measure"
)

// row is a line of the headline: what is measured, and from which results.
type row struct {
	what   string
	format string // of a figure
	of     func(*measure.Result) bool
	value  func(*measure.Result) float64
}

// The clusters in the columns.
const (
	ours          = "warren mirrored"
	peersMirrored = "rabbitmq mirrored"
	peersQuorum   = "rabbitmq quorum"
	bareChain     = "bare chain"
)

const kib = 1024 // the size of the messages in the headline, unless a row names another

func load(queues, window int, rate float64) func(*measure.Result) bool {
	return sized(kib, queues, window, rate)
}

func sized(size, queues, window int, rate float64) func(*measure.Result) bool {
	return func(r *measure.Result) bool {
		p := r.Params
		return (r.Measurement == "throughput" || r.Measurement == "latency") && p.Queues == queues && p.Window == window && p.Rate == rate && p.Size == size
	}
}

func latencyAt(rate float64) func(*measure.Result) bool {
	return func(r *measure.Result) bool {
		return r.Measurement == "latency" && r.Params.Rate == rate && r.Params.Size == kib
	}
}

// failing selects failovers. Those of a peer, which has no separate Raft group, are compared with each of ours.
func failing(failure, victim string) func(*measure.Result) bool {
	return func(r *measure.Result) bool {
		return r.Measurement == "failover" && r.Params.Failure == failure && (r.Params.Victim == victim || victim == "" || r.Peer != "warren")
	}
}

// deep selects synchronisations of 300,000 messages. Those of a peer are compared with each of our strategies that copies.
func deep(strategy string) func(*measure.Result) bool {
	return func(r *measure.Result) bool {
		p := r.Params
		same := p.Strategy == strategy || r.Peer != "warren" && p.Strategy == measure.StrategyDefault && strategy != measure.StrategyDelta
		return r.Measurement == "sync" && p.Depth == 300_000 && p.Size == kib && p.BatchSize == 0 && same
	}
}

func confirmed(r *measure.Result) float64      { return r.ConfirmedPerSec }
func firstConfirm(r *measure.Result) float64   { return r.Failover.FirstConfirm }
func syncSeconds(r *measure.Result) float64    { return r.Sync.Seconds }
func longestConfirm(r *measure.Result) float64 { return r.Sync.Queue.ConfirmDuring.Max }

var headlineRows = []row{
	{"confirmed messages per second, one publisher and one consumer, window 1000", "%.0f", load(1, 1000, 0), confirmed},
	{"… with messages of 100 B", "%.0f", sized(100, 1, 1000, 0), confirmed},
	{"… with messages of 10 KiB", "%.0f", sized(10*kib, 1, 1000, 0), confirmed},
	{"… with messages of 1 MiB, window 50", "%.0f", sized(kib*kib, 1, 50, 0), confirmed},
	{"confirmed messages per second, one at a time", "%.0f", load(1, 1, 0), confirmed},
	{"confirmed messages per second, ten queues with a publisher and a consumer each", "%.0f", load(10, 1000, 0), confirmed},
	{"CPU time of all three nodes per message, window 1000", "%.1f µs", load(1, 1000, 0), func(r *measure.Result) float64 { return r.CPU }},
	{"confirm latency at window 1, p50", "%.2f ms", load(1, 1, 0), func(r *measure.Result) float64 { return r.Confirm.P50 }},
	{"confirm latency at 2,000 per second, p50", "%.2f ms", latencyAt(2000), func(r *measure.Result) float64 { return r.Confirm.P50 }},
	{"confirm latency at 2,000 per second, p99", "%.1f ms", latencyAt(2000), func(r *measure.Result) float64 { return r.Confirm.P99 }},
	{"processors that the three nodes use at 1,000 per second", "%.2f", latencyAt(1000),
		func(r *measure.Result) float64 { return r.CPU * r.ConfirmedPerSec / 1e6 }},
	{"memory of three nodes under load (window 1000)", "%.0f MB", load(1, 1000, 0), func(r *measure.Result) float64 { return r.MB }},
	{"master killed (SIGKILL): time to the first confirm", "%.0f ms", failing(measure.FailKill, measure.VictimFollower), firstConfirm},
	{"… if it was also the Raft leader", "%.0f ms", failing(measure.FailKill, measure.VictimLeader), firstConfirm},
	{"master suspended (SIGSTOP): time to the first confirm", "%.0f ms", failing(measure.FailPartition, ""), firstConfirm},
	{"synchronising 300,000 messages of 1 KiB, online", "%.2f s", deep(measure.StrategyOnline), syncSeconds},
	{"… longest wait for a confirm", "%.0f ms", deep(measure.StrategyOnline), longestConfirm},
	{"… longest wait for a delivery", "%.0f ms", deep(measure.StrategyOnline),
		func(r *measure.Result) float64 { return r.Sync.Queue.DeliverDuring.Max }},
	{"… longest wait for a confirm on another queue", "%.0f ms", deep(measure.StrategyOnline),
		func(r *measure.Result) float64 { return r.Sync.Neighbour.ConfirmDuring.Max }},
	{"… longest time from publisher to consumer on another queue", "%.0f ms", deep(measure.StrategyOnline),
		func(r *measure.Result) float64 { return r.Sync.Neighbour.DeliverDuring.Max }},
	{"the same copy, blocking: longest wait for a confirm", "%.0f ms", deep(measure.StrategyBlocking), longestConfirm},
	{"mirror complete again after a restart, queue of 300,000 (including process start)", "%.2f s", deep(measure.StrategyDelta), syncSeconds},
}

const notMeasured = "–"

func label(r *measure.Result) string { return fmt.Sprintf("%s %s", r.Peer, r.Queue) }

// inHeadline reports whether the headline has a figure from r.
func inHeadline(r *measure.Result) bool {
	return slices.Contains([]string{ours, peersMirrored, peersQuorum, bareChain}, label(r)) &&
		slices.ContainsFunc(headlineRows, func(a row) bool { return a.of(r) })
}

// Headline writes the table that compares the clusters: for each the median with the smallest and the largest run. It writes nothing if
// none of the rows was measured.
func Headline(w io.Writer, results []*measure.Result) error {
	if !slices.ContainsFunc(results, inHeadline) {
		return nil
	}
	out := "\n| same work on each | Warren | RabbitMQ mirrored | RabbitMQ quorum | bare chain |\n| --- | --- | --- | --- | --- |\n"
	for _, a := range headlineRows {
		of := map[string][]*measure.Result{}
		for _, r := range results {
			if a.of(r) {
				of[label(r)] = append(of[label(r)], r)
			}
		}
		cells := []string{a.what, a.cell(of[ours]), a.cell(of[peersMirrored]), a.cell(of[peersQuorum]), a.cell(of[bareChain])}
		out += "| " + strings.Join(cells, " | ") + " |\n"
	}
	out += "\nEach figure is the median of its runs, with the smallest and the largest in brackets; a dash was not measured. " +
		"The bare chain is three processes that only pass messages on, sync them in groups and acknowledge them (`warren-bench chain`).\n"
	if _, err := io.WriteString(w, out); err != nil {
		return fmt.Errorf("write the headline: %w", err)
	}
	return nil
}

func (a *row) cell(runs []*measure.Result) string {
	if len(runs) == 0 {
		return notMeasured
	}
	mid, least, most := median(runs, a.value)
	out := fmt.Sprintf(a.format, mid)
	number, _, _ := strings.Cut(a.format, " ")
	if low, high := fmt.Sprintf(number, least), fmt.Sprintf(number, most); low != high {
		out += fmt.Sprintf(" (%s–%s)", low, high)
	}
	if len(runs) == 1 {
		return out + ", 1 run"
	}
	return fmt.Sprintf("%s, %d runs", out, len(runs))
}
