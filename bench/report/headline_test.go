package report

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"warren/bench/measure"
)

func headlineText(t *testing.T, results ...*measure.Result) string {
	t.Helper()
	var out bytes.Buffer
	if err := Headline(&out, results); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func headline(t *testing.T, results ...*measure.Result) map[string][]string {
	t.Helper()
	rows := map[string][]string{}
	for _, line := range strings.Split(headlineText(t, results...), "\n") {
		if cells := strings.Split(strings.Trim(line, "| "), " | "); len(cells) == 5 {
			rows[cells[0]] = cells[1:]
		}
	}
	return rows
}

func rate(peer string, kind measure.Kind, perSec float64) *measure.Result {
	return &measure.Result{
		Measurement: "throughput", Peer: peer, Queue: kind, ConfirmedPerSec: perSec, CPU: 25,
		Params: measure.Params{Publishers: 1, Consumers: 1, Queues: 1, Window: 1000, Size: 1024},
	}
}

func syncOf(peer, strategy string, depth int, seconds float64) *measure.Result {
	return &measure.Result{
		Measurement: "sync", Peer: peer, Queue: measure.Mirrored, Params: measure.Params{Depth: depth, Size: 1024, Strategy: strategy},
		Sync: &measure.Sync{Depth: depth, Seconds: seconds},
	}
}

// A line of the headline has the median of each cluster's runs, their spread and their number.
func TestHeadline(t *testing.T) {
	got := headline(t, rate("warren", measure.Mirrored, 50000), rate("warren", measure.Mirrored, 70000), rate("warren", measure.Mirrored, 58000),
		rate("rabbitmq", measure.Mirrored, 7000), rate("bare", measure.Bare, 100_000),
	)["confirmed messages per second, one publisher and one consumer, window 1000"]
	if want := []string{"58000 (50000–70000), 3 runs", "7000, 1 run", notMeasured, "100000, 1 run"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestSummaryShowsEachMeasurementOnce(t *testing.T) {
	var page bytes.Buffer
	if err := Summary(&page, t.TempDir(), results(), nil); err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"41000 (30000–50000)", "| sync 1000 × 100 B |", "warren-bench throughput"} {
		if n := strings.Count(page.String(), text); n != 1 {
			t.Errorf("%q is there %d times, want once:\n%s", text, n, &page)
		}
	}
}

// Synchronisations of another depth or strategy are not taken for the ones that the rows name, and what a peer does by itself
// stands beside our strategies.
func TestHeadlineTakesWhatItNames(t *testing.T) {
	rows := headline(t, syncOf("warren", "online", 300_000, 1.25), syncOf("warren", "online", 100_000, 0.1), syncOf("warren", "blocking", 300_000, 0.2),
		syncOf("warren", "delta", 300_000, 2), syncOf("rabbitmq", "", 300_000, 5), syncOf("rabbitmq", "delta", 300_000, 9))
	online, back := rows["synchronising 300,000 messages of 1 KiB, online"], rows["mirror complete again after a restart, queue of 300,000 (including process start)"]
	if online[0] != "1.25 s, 1 run" || !strings.HasPrefix(online[1], "5.00 s") {
		t.Errorf("online: %q", online)
	}
	if back[0] != "2.00 s, 1 run" || !strings.HasPrefix(back[1], "9.00 s") {
		t.Errorf("delta: %q", back)
	}
	if got := rows["confirm latency at window 1, p50"]; got[0] != notMeasured {
		t.Errorf("what was not measured: %q", got)
	}
}
