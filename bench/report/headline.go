package report

import (
	"fmt"
	"io"
	"strings"

	"warren/bench/measure"
)

// aim is a row of the table of aims: what is measured, from which results, and what Warren should reach.
type aim struct {
	what   string
	format string // of a figure
	of     func(*measure.Result) bool
	value  func(*measure.Result) float64
	aim    string
	most   float64            // at most, 0: no such aim
	least  float64            // at least
	times  map[string]float64 // at least so many times a peer's
	within float64            // at most so many times the bare chain's
}

// The clusters in the columns.
const (
	ours          = "warren mirrored"
	peersMirrored = "rabbitmq mirrored"
	peersQuorum   = "rabbitmq quorum"
	bareChain     = "bare chain"
)

const kib = 1024 // the size of the messages that the aims speak of, unless they name another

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

func confirmed(r *measure.Result) float64    { return r.ConfirmedPerSec }
func firstConfirm(r *measure.Result) float64 { return r.Failover.FirstConfirm }

var aims = []aim{
	{
		what: "confirmed messages per second, one publisher and one consumer, window 1000", format: "%.0f", of: load(1, 1000, 0), value: confirmed,
		aim: "≥ 8 × mirrored, ≥ 3 × quorum", times: map[string]float64{peersMirrored: 8, peersQuorum: 3},
	},
	{
		what: "… beside the bare chain", format: "%.0f", of: load(1, 1000, 0), value: confirmed,
		aim: "≥ 0.33 × chain", times: map[string]float64{bareChain: 0.33},
	},
	{
		what: "… with messages of 100 B", format: "%.0f", of: sized(100, 1, 1000, 0), value: confirmed,
		aim: "≥ 0.25 × chain", times: map[string]float64{bareChain: 0.25},
	},
	{
		what: "… with messages of 10 KiB", format: "%.0f", of: sized(10*kib, 1, 1000, 0), value: confirmed,
		aim: "≥ 0.6 × chain", times: map[string]float64{bareChain: 0.6},
	},
	{
		what: "… with messages of 1 MiB, window 50", format: "%.0f", of: sized(kib*kib, 1, 50, 0), value: confirmed,
		aim: "≥ 0.7 × chain", times: map[string]float64{bareChain: 0.7},
	},
	{
		what: "confirmed messages per second, one at a time", format: "%.0f", of: load(1, 1, 0), value: confirmed,
		aim: "≥ 0.75 × chain", times: map[string]float64{bareChain: 0.75},
	},
	{
		what: "CPU time of all three nodes per message, window 1000", format: "%.1f µs", of: load(1, 1000, 0),
		value: func(r *measure.Result) float64 { return r.CPU }, aim: "≤ 20 µs", most: 20,
	},
	{
		what: "… beside the bare chain", format: "%.1f µs", of: load(1, 1000, 0),
		value: func(r *measure.Result) float64 { return r.CPU }, aim: "≤ 4 × chain", within: 4,
	},
	{
		what: "confirmed messages per second, ten queues with a publisher and a consumer each", format: "%.0f", of: load(10, 1000, 0), value: confirmed,
		aim: "≥ 25 × mirrored", times: map[string]float64{peersMirrored: 25},
	},
	{
		what: "confirm latency at window 1, p50", format: "%.2f ms", of: load(1, 1, 0),
		value: func(r *measure.Result) float64 { return r.Confirm.P50 }, aim: "≤ 0.65 ms", most: 0.65,
	},
	{
		what: "confirm latency at 2,000 per second, p99", format: "%.1f ms", of: latencyAt(2000),
		value: func(r *measure.Result) float64 { return r.Confirm.P99 }, aim: "≤ 4 ms", most: 4,
	},
	{
		what: "processors that the three nodes use at 1,000 per second", format: "%.2f", of: latencyAt(1000),
		value: func(r *measure.Result) float64 { return r.CPU * r.ConfirmedPerSec / 1e6 }, aim: "≤ 0.3", most: 0.3,
	},
	{
		what: "memory of three nodes under load (window 1000)", format: "%.0f MB", of: load(1, 1000, 0),
		value: func(r *measure.Result) float64 { return r.MB }, aim: "≤ 300 MB", most: 300,
	},
	{
		what: "master killed (SIGKILL): time to the first confirm", format: "%.0f ms", of: failing(measure.FailKill, measure.VictimFollower),
		value: firstConfirm, aim: "≤ 100 ms", most: 100,
	},
	{
		what: "… if it was also the Raft leader", format: "%.0f ms", of: failing(measure.FailKill, measure.VictimLeader), value: firstConfirm,
		aim: "≤ 300 ms", most: 300,
	},
	{
		what: "master suspended (SIGSTOP): time to the first confirm", format: "%.0f ms", of: failing(measure.FailPartition, ""),
		value: firstConfirm, aim: "–",
	},
	{
		what: "synchronising 300,000 messages of 1 KiB, online", format: "%.2f s", of: deep(measure.StrategyOnline),
		value: func(r *measure.Result) float64 { return r.Sync.Seconds }, aim: "≤ 1.5 s", most: 1.5,
	},
	{
		what: "… speed", format: "%.0f MB/s", of: deep(measure.StrategyOnline),
		value: func(r *measure.Result) float64 { return r.Sync.MBPerSec }, aim: "≥ 200 MB/s", least: 200,
	},
	{
		what: "… longest wait for a confirm", format: "%.0f ms", of: deep(measure.StrategyOnline),
		value: func(r *measure.Result) float64 { return r.Sync.Queue.ConfirmDuring.Max }, aim: "≤ 50 ms", most: 50,
	},
	{
		what: "… longest wait for a delivery", format: "%.0f ms", of: deep(measure.StrategyOnline),
		value: func(r *measure.Result) float64 { return r.Sync.Queue.DeliverDuring.Max }, aim: "≤ 50 ms", most: 50,
	},
	{
		what: "… longest wait for a confirm on another queue", format: "%.0f ms", of: deep(measure.StrategyOnline),
		value: func(r *measure.Result) float64 { return r.Sync.Neighbour.ConfirmDuring.Max }, aim: "≤ 20 ms", most: 20,
	},
	{
		what: "… longest time from publisher to consumer on another queue", format: "%.0f ms", of: deep(measure.StrategyOnline),
		value: func(r *measure.Result) float64 { return r.Sync.Neighbour.DeliverDuring.Max }, aim: "≤ 20 ms", most: 20,
	},
	{
		what: "the same copy, blocking: longest wait for a confirm", format: "%.0f ms", of: deep(measure.StrategyBlocking),
		value: func(r *measure.Result) float64 { return r.Sync.Queue.ConfirmDuring.Max }, aim: "–",
	},
	{
		what: "mirror complete again after a restart, queue of 300,000 (including process start)", format: "%.2f s", of: deep(measure.StrategyDelta),
		value: func(r *measure.Result) float64 { return r.Sync.Seconds }, aim: "≤ 1 s", most: 1,
	},
}

const notMeasured = "not in this run"

// Headline writes the table of aims: for each cluster the median with the smallest and the largest run, and whether Warren's median
// reaches the aim. It writes nothing if none of the rows was measured.
func Headline(w io.Writer, results []*measure.Result) error {
	out := "\n| same work on each | Warren | RabbitMQ mirrored | RabbitMQ quorum | bare chain | aim | met? |\n| --- | --- | --- | --- | --- | --- | --- |\n"
	found := false
	for _, a := range aims {
		of := map[string][]*measure.Result{}
		for _, r := range results {
			if a.of(r) {
				label := fmt.Sprintf("%s %s", r.Peer, r.Queue)
				of[label] = append(of[label], r)
			}
		}
		found = found || len(of) > 0
		cells := []string{a.what, a.cell(of[ours]), a.beside(of, peersMirrored), a.beside(of, peersQuorum), a.beside(of, bareChain), a.aim, a.met(of)}
		out += "| " + strings.Join(cells, " | ") + " |\n"
	}
	if !found {
		return nil
	}
	out += "\nEach figure is the median of its runs, with the smallest and the largest in brackets where they differ. " +
		"The bare chain is three processes that only pass messages on, sync them in groups and acknowledge them (`warren-bench chain`).\n"
	if _, err := io.WriteString(w, out); err != nil {
		return fmt.Errorf("write the headline: %w", err)
	}
	return nil
}

func (a *aim) cell(runs []*measure.Result) string {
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

// beside returns a peer's cell, with the ratio of Warren's figure to it.
func (a *aim) beside(of map[string][]*measure.Result, label string) string {
	out := a.cell(of[label])
	if len(of[label]) == 0 || len(of[ours]) == 0 {
		return out
	}
	mine, _, _ := median(of[ours], a.value)
	theirs, _, _ := median(of[label], a.value)
	if theirs == 0 || mine == 0 {
		return out
	}
	return fmt.Sprintf("%s; Warren %s ×", out, ratio(mine/theirs))
}

// met says whether the aim is reached, by how much it is missed, or that it is unknown.
func (a *aim) met(of map[string][]*measure.Result) string {
	if a.aim == "–" {
		return "–"
	}
	if len(of[ours]) == 0 {
		return notMeasured
	}
	mid, _, _ := median(of[ours], a.value)
	switch {
	case a.most > 0:
		return verdict(mid <= a.most, mid/a.most)
	case a.least > 0:
		return verdict(mid >= a.least, mid/a.least)
	}
	for label := range a.times {
		if len(of[label]) == 0 {
			return "no peer in this run"
		}
	}
	if a.within > 0 {
		if len(of[bareChain]) == 0 {
			return "no peer in this run"
		}
		limit, _, _ := median(of[bareChain], a.value)
		part := mid / max(a.within*limit, 1e-9)
		return verdict(part <= 1, part)
	}
	ok, worst := true, 0.0
	for label, times := range a.times {
		theirs, _, _ := median(of[label], a.value)
		part := mid / (times * max(theirs, 1e-9))
		if ok = ok && part >= 1; worst == 0 || part < worst {
			worst = part
		}
	}
	return verdict(ok, worst)
}

// verdict is "yes", or "no" with the ratio of the figure to the aim.
func verdict(ok bool, part float64) string {
	if ok {
		return "yes"
	}
	return fmt.Sprintf("**no** (%s × the aim)", ratio(part))
}

// ratio formats a quotient with three significant digits.
func ratio(v float64) string {
	if v >= 100 {
		return fmt.Sprintf("%.0f", v)
	}
	return fmt.Sprintf("%.3g", v)
}
