package report

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"warren/bench/load"
	"warren/bench/measure"
)

// row is a line of the headline, which is the set of tables that compare the brokers at the top of the benchmark page. what is the line's
// label, of selects its results, and value extracts the figure from each.
type row struct {
	what     string
	decimals int
	of       func(*measure.Result) bool
	value    func(*measure.Result) float64
}

// The clusters that the pages compare, as indexes of headlineColumns.
const (
	warrenColumn = iota
	mirroredColumn
	quorumColumn
	chainColumn
	versionOneColumn
	consumedColumn
)

// headlineColumns are the clusters that the pages compare, by their labels.
var headlineColumns = []struct{ label, title string }{
	warrenColumn:     {"warren mirrored", "Warren"},
	mirroredColumn:   {"rabbitmq mirrored", "RabbitMQ, mirrored, version 2"},
	quorumColumn:     {"rabbitmq4 quorum", "RabbitMQ 4, quorum"},
	chainColumn:      {"bare chain", "bare chain"},
	versionOneColumn: {"rabbitmq mirrored.v1", "RabbitMQ, mirrored, version 1"},
	consumedColumn:   {"warren mirrored-consumed", "Warren, `stored-or-consumed`"},
}

const kib = 1024 // the size of the messages in the headline, unless a row names another

// shape holds the parameters that distinguish the loads of the headline.
type shape struct {
	queues, size, window, prefetch int
	rate                           float64
	tls, plainLinks                bool
}

// anyWindow selects the runs with every window above 1. The row shows each cluster with the one that suits it best.
const anyWindow = 0

// selects reports whether r measured that load, with the consumers on another node than the master's.
func (s shape) selects(r *measure.Result) bool {
	p := r.Params
	if s.window == anyWindow && p.Window > 1 {
		p.Window = anyWindow
	}
	return (r.Measurement == "throughput" || r.Measurement == "latency") && p.Connect == measure.ConnectSplit && p.Persistent &&
		p.Publishers == 1 && p.Consumers == 1 && s == shape{p.Queues, p.Size, p.Window, p.Prefetch, p.Rate, p.TLS, p.PlainLinks}
}

var (
	streaming  = shape{queues: 1, size: kib, window: anyWindow, prefetch: 500}.selects
	overTLS    = shape{queues: 1, size: kib, window: 1000, prefetch: 500, tls: true}.selects
	largePlain = shape{queues: 1, size: kib * kib, window: 5, prefetch: 50, plainLinks: true}.selects
	manyQueues = shape{queues: 100, size: kib, window: 1, prefetch: 500}.selects
	flood      = shape{queues: 1, size: kib, window: 1000, prefetch: 10}.selects
	medium     = shape{queues: 1, size: 10 * kib, window: anyWindow, prefetch: 500}.selects
	large      = shape{queues: 1, size: kib * kib, window: anyWindow, prefetch: 50}.selects
	single     = shape{queues: 1, size: kib, window: 1, prefetch: 500}.selects
)

// paced selects the runs with a fixed rate of messages per second.
func paced(rate float64) func(*measure.Result) bool {
	return shape{queues: 1, size: kib, window: 10000, prefetch: 500, rate: rate}.selects
}

func diskCounted(r *measure.Result) bool     { return paced(100)(r) && r.DiskCounted }
func activityCounted(r *measure.Result) bool { return paced(500)(r) && r.Activity != nil }

// failing selects the failover runs by their failure, and by the role of the failing node in Warren's Raft group. Other brokers have no
// such group, so their runs are shown in the row for a follower.
func failing(failure, victim string) func(*measure.Result) bool {
	return func(r *measure.Result) bool {
		v := r.Params.Victim
		return r.Measurement == "failover" && r.Params.Failure == failure &&
			(v == victim || r.Peer != "warren" && victim == measure.VictimFollower)
	}
}

// deep selects the synchronisations of depth messages with a strategy. Another broker's default strategy counts as blocking.
func deep(depth int, strategy string) func(*measure.Result) bool {
	return func(r *measure.Result) bool {
		p := r.Params
		same := p.Strategy == strategy || r.Peer != "warren" && p.Strategy == measure.StrategyDefault && strategy == measure.StrategyBlocking
		return r.Measurement == "sync" && p.Depth == depth && p.Size == kib && p.BatchSize == 0 && same
	}
}

// passed returns the rate of messages that were both confirmed and delivered, so that a broker gains nothing by letting a backlog grow.
func passed(r *measure.Result) float64 {
	if r.Queue == measure.Bare {
		return r.ConfirmedPerSec
	}
	return min(r.ConfirmedPerSec, r.DeliveredPerSec)
}

func cpu(r *measure.Result) float64            { return r.CPU }
func firstConfirm(r *measure.Result) float64   { return r.Failover.FirstConfirm }
func confirmP99(r *measure.Result) float64     { return r.Confirm.P99 }
func longestConfirm(r *measure.Result) float64 { return r.Confirm.Max }

func syncRows(depth int) (rows []row) {
	longest := func(b measure.Beside) float64 { return max(b.ConfirmDuring.Max, b.DeliverDuring.Max) }
	for _, s := range []struct{ strategy, what string }{
		{measure.StrategyOnline, "%s messages to two new mirrors, online, s"},
		{measure.StrategyBlocking, "%s messages to two new mirrors, blocking, s"},
		{measure.StrategyDelta, "a killed mirror of %s messages returns (delta), with the start of its node, s"},
	} {
		of := deep(depth, s.strategy)
		rows = append(rows,
			row{fmt.Sprintf(s.what, grouped(float64(depth), 0)), 2, of, func(r *measure.Result) float64 { return r.Sync.Seconds }},
			row{"… longest wait of the queue's clients, ms", 0, of, func(r *measure.Result) float64 { return longest(r.Sync.Queue) }},
			row{"… of another queue's clients, ms", 0, of, func(r *measure.Result) float64 { return longest(r.Sync.Neighbour) }},
		)
	}
	return rows
}

var loadRows = []row{
	{"1 KiB, prefetch 500: messages per second", 0, streaming, passed},
	{"… processor time of all nodes per message, µs", 0, streaming, cpu},
	{"… memory of all nodes, MB", 0, streaming, func(r *measure.Result) float64 { return r.MB }},
	{"1 KiB, prefetch 500, window 1,000, clients with TLS: messages per second", 0, overTLS, passed},
	{"… processor time of all nodes per message, µs", 0, overTLS, cpu},
	{"100 queues, each with one publish under way: messages per second", 0, manyQueues, passed},
	{"… processor time of all nodes per message, µs", 0, manyQueues, cpu},
	{"prefetch 10 beside a flood of publishes: deliveries per second", 0, flood, func(r *measure.Result) float64 { return r.DeliveredPerSec }},
	{"… confirms per second", 0, flood, func(r *measure.Result) float64 { return r.ConfirmedPerSec }},
	{"10 KiB: messages per second", 0, medium, passed},
	{"1 MiB: messages per second", 0, large, passed},
	{"1 MiB, window 5, Warren's links not encrypted: messages per second", 0, largePlain, passed},
	{"one at a time: messages per second", 0, single, passed},
	{"… p99 of the wait for a confirm, ms", 1, single, confirmP99},
	{"master killed: time to the next confirm, ms", 0, failing(measure.FailKill, measure.VictimFollower), firstConfirm},
	{"… if its node led the Raft group", 0, failing(measure.FailKill, measure.VictimLeader), firstConfirm},
	{"master suspended: time to the next confirm, ms", 0, failing(measure.FailPartition, measure.VictimAny), firstConfirm},
	{"mirror suspended for 2 s: longest wait for a confirm, ms", 0, failing(measure.FailSilentMirror, measure.VictimFollower), longestConfirm},
	{"… if its node led the Raft group", 0, failing(measure.FailSilentMirror, measure.VictimLeader), longestConfirm},
	{"only mirror killed under exactly 2: longest wait for a confirm, ms", 0, failing(measure.FailOnlyMirror, measure.VictimFollower), longestConfirm},
	{"… if its node led the Raft group", 0, failing(measure.FailOnlyMirror, measure.VictimLeader), longestConfirm},
	{"link between two nodes broken for 12 s: longest wait for a confirm, ms", 0, failing(measure.FailLink, measure.VictimFollower), longestConfirm},
}

// pacedRows returns the standard rows for a fixed rate, followed by more.
func pacedRows(rate float64, more ...row) []row {
	return append([]row{
		{grouped(rate, 0) + " messages per second: processor time of all nodes per message, µs", 0, paced(rate), cpu},
		{"… p99 of the wait for a confirm, ms", 1, paced(rate), confirmP99},
	}, more...)
}

var ordinaryRows = slices.Concat(
	pacedRows(100,
		row{"… disk writes per message and node", 2, diskCounted, func(r *measure.Result) float64 { return r.DiskWrites }},
		row{"… disk flushes", 2, diskCounted, func(r *measure.Result) float64 { return r.DiskFlushes }}),
	pacedRows(500,
		row{"… system calls of all nodes that write, per message", 1, activityCounted, func(r *measure.Result) float64 { return r.Activity.Writes }},
		row{"… that read", 1, activityCounted, func(r *measure.Result) float64 { return r.Activity.Reads }},
		row{"… context switches", 1, activityCounted, func(r *measure.Result) float64 { return r.Activity.Switches }}),
	pacedRows(1000),
)

var (
	allSyncRows  = slices.Concat(syncRows(10_000), syncRows(300_000))
	headlineRows = slices.Concat(allSyncRows, loadRows, ordinaryRows)
)

const aboutSync = `
## Synchronising a mirror

A new mirror must copy the queue's backlog. A *blocking* synchronisation, as in RabbitMQ, stops the queue's clients until that is done.
An *online* one, Warren's default, serves them meanwhile. The pictures show how long the clients waited.
`

const notMeasured = "–"

func label(r *measure.Result) string { return fmt.Sprintf("%s %s", r.Peer, r.Queue) }

// columnOf returns the headline's column for r, or -1. The headline has only results that were measured with the public client amqp091-go.
func columnOf(r *measure.Result) int {
	if r.Params.Library != load.AMQP091 {
		return -1
	}
	return slices.IndexFunc(headlineColumns, func(c struct{ label, title string }) bool { return c.label == label(r) })
}

// inHeadline reports whether the headline has a figure from r.
func inHeadline(r *measure.Result) bool {
	shown := slices.Contains([]int{warrenColumn, mirroredColumn, quorumColumn, chainColumn}, columnOf(r))
	return shown && slices.ContainsFunc(headlineRows, func(a row) bool { return a.of(r) })
}

// Headline writes the tables that compare the clusters. Each cell has the median with the smallest and the largest run, and each row has
// the number of its command. Synchronisation comes first, with the Markdown in syncPictures.
func Headline(w io.Writer, results []*measure.Result, syncPictures string) error {
	withChain := []int{warrenColumn, mirroredColumn, quorumColumn, chainColumn}
	out := comparison(aboutSync+syncPictures, allSyncRows, []int{warrenColumn, mirroredColumn}, results) +
		comparison("\n## Throughput and failover\n", loadRows, withChain, results) +
		comparison("\n## Ordinary rates\n", ordinaryRows, withChain, results)
	if _, err := io.WriteString(w, out); err != nil {
		return fmt.Errorf("write the headline: %w", err)
	}
	return nil
}

// comparison is a table of some of headlineColumns below its introduction. What was not measured is left out.
func comparison(introduction string, rows []row, columns []int, results []*measure.Result) string {
	lines := ""
	for _, a := range rows {
		lines += a.line(results, columns)
	}
	if lines == "" {
		return ""
	}
	out := introduction + "\n| |"
	for _, column := range columns {
		out += " " + headlineColumns[column].title + " |"
	}
	return out + " command |\n|" + strings.Repeat(" --- |", len(columns)+2) + "\n" + lines
}

func (a *row) line(results []*measure.Result, columns []int) string {
	runs := make([][]*measure.Result, len(headlineColumns))
	var numbers []string
	all := commands(results)
	for _, r := range results {
		if i := columnOf(r); i >= 0 && a.of(r) {
			runs[i] = append(runs[i], r)
			if n := strconv.Itoa(slices.Index(all, r.Command) + 1); !slices.Contains(numbers, n) {
				numbers = append(numbers, n)
			}
		}
	}
	if len(numbers) == 0 {
		return ""
	}
	out := "| " + a.what
	for _, column := range columns {
		best, window := atBestWindow(runs[column])
		out += " | " + a.cell(best) + window
	}
	return out + " | " + strings.Join(numbers, ", ") + " |\n"
}

// atBestWindow keeps the runs with the confirm window that gave the highest throughput, for a row that does not fix the window. note names
// that window.
func atBestWindow(runs []*measure.Result) (best []*measure.Result, note string) {
	if len(runs) == 0 || !streaming(runs[0]) && !medium(runs[0]) && !large(runs[0]) {
		return runs, ""
	}
	most := -1.0
	for _, same := range Rows(runs) {
		if rate, _, _ := median(same.Runs, passed); rate > most {
			best, most = same.Runs, rate
		}
	}
	return best, ", window " + grouped(float64(best[0].Params.Window), 0)
}

func (a *row) cell(runs []*measure.Result) string {
	if len(runs) == 0 {
		return notMeasured
	}
	mid, least, most := median(runs, a.value)
	out := grouped(mid, a.decimals)
	if low, high := grouped(least, a.decimals), grouped(most, a.decimals); low != high {
		out += fmt.Sprintf(" (%s–%s)", low, high)
	}
	switch len(runs) {
	case 1:
		return out + ", 1 run"
	case 3:
		return out
	default:
		return fmt.Sprintf("%s, %d runs", out, len(runs))
	}
}

// grouped formats a number that is not negative with commas between the thousands.
func grouped(v float64, decimals int) string {
	s := strconv.FormatFloat(v, 'f', decimals, 64)
	whole, _, _ := strings.Cut(s, ".")
	for i := len(whole) - 3; i > 0; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}

// commands returns the command lines of the results, each once.
func commands(results []*measure.Result) (out []string) {
	for _, r := range results {
		if !slices.Contains(out, r.Command) {
			out = append(out, r.Command)
		}
	}
	return out
}
