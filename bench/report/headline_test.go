package report

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"warren/bench/load"
	"warren/bench/measure"
)

func headlineText(t *testing.T, results ...*measure.Result) string {
	t.Helper()
	var out bytes.Buffer
	if err := Headline(&out, results, ""); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func headline(t *testing.T, results ...*measure.Result) map[string][]string {
	t.Helper()
	rows := map[string][]string{}
	for _, line := range strings.Split(headlineText(t, results...), "\n") {
		if cells := strings.Split(strings.Trim(line, "| "), " | "); len(cells) == 6 || len(cells) == 4 {
			rows[cells[0]] = cells[1:]
		}
	}
	return rows
}

func rate(peer string, kind measure.Kind, perSec float64) *measure.Result {
	return &measure.Result{
		Measurement: "throughput", Peer: peer, Queue: kind, ConfirmedPerSec: perSec, DeliveredPerSec: min(perSec, 70000), CPU: 25,
		Params: measure.Params{
			Publishers: 1, Consumers: 1, Queues: 1, Window: 1000, Prefetch: 500, Size: 1024, Persistent: true,
			Connect: measure.ConnectSplit, Library: load.AMQP091,
		},
	}
}

func syncOf(peer, strategy string, depth int, seconds float64) *measure.Result {
	return &measure.Result{
		Measurement: "sync", Peer: peer, Queue: measure.Mirrored,
		Params: measure.Params{Depth: depth, Size: 1024, Strategy: strategy, Library: load.AMQP091},
		Sync:   &measure.Sync{Depth: depth, Seconds: seconds},
	}
}

// A line of the headline has the median of each cluster's runs, their spread and their number.
func TestHeadline(t *testing.T) {
	ownClient := rate("warren", measure.Mirrored, 1e6)
	ownClient.Params.Library = load.Wire
	got := headline(t, rate("warren", measure.Mirrored, 50000), rate("warren", measure.Mirrored, 90000), rate("warren", measure.Mirrored, 58000),
		rate("rabbitmq", measure.Mirrored, 7000), rate("rabbitmq", measure.Quorum, 1), rate("bare", measure.Bare, 100_000), ownClient,
	)["1 KiB, prefetch 500: messages per second"]
	if want := []string{
		"58,000 (50,000–70,000), window 1,000", "7,000, 1 run, window 1,000", notMeasured, "100,000, 1 run, window 1,000", "1",
	}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestSummaryShowsEachMeasurementOnce(t *testing.T) {
	var page bytes.Buffer
	if err := Summary(&page, t.TempDir(), append(results(), rate("warren", measure.Mirrored, 12345)), nil); err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"41000 (30000–50000)", "345", "| sync 1000 × 100 B |", "warren-bench throughput"} {
		if n := strings.Count(page.String(), text); n != 1 {
			t.Errorf("%q is there %d times, want once:\n%s", text, n, &page)
		}
	}
}

func TestSummaryLeadsWithSynchronisation(t *testing.T) {
	var page bytes.Buffer
	all := []*measure.Result{rate("warren", measure.Mirrored, 5), syncOf("warren", "online", 10_000, 1)}
	if err := Summary(&page, t.TempDir(), all, nil); err != nil {
		t.Fatal(err)
	}
	rest, found := page.String(), false
	for _, text := range []string{"## Synchronising", "-queue.svg)", "online, s |", "## Throughput", "## Method"} {
		_, rest, found = strings.Cut(rest, text)
		if !found {
			t.Fatalf("%q is missing or out of order:\n%s", text, &page)
		}
	}
}

// Synchronisations of another depth or strategy are not taken for the ones that the rows name, and what a peer does by itself
// stands beside our blocking strategy.
func TestHeadlineTakesWhatItNames(t *testing.T) {
	rows := headline(t, syncOf("warren", "online", 300_000, 1.25), syncOf("warren", "online", 100_000, 0.1), syncOf("warren", "blocking", 300_000, 0.2),
		syncOf("warren", "delta", 300_000, 2), syncOf("rabbitmq", "", 300_000, 5), syncOf("rabbitmq", "delta", 300_000, 9))
	for what, want := range map[string][]string{
		"300,000 messages to two new mirrors, online, s":                                     {"1.25, 1 run", notMeasured},
		"300,000 messages to two new mirrors, blocking, s":                                   {"0.20, 1 run", "5.00, 1 run"},
		"a killed mirror of 300,000 messages returns (delta), with the start of its node, s": {"2.00, 1 run", "9.00, 1 run"},
	} {
		if got := rows[what]; len(got) < 2 || !slices.Equal(got[:2], want) {
			t.Errorf("%s: %q, want %q", what, got, want)
		}
	}
	if got, ok := rows["one at a time: messages per second"]; ok {
		t.Errorf("a row that was not measured: %q", got)
	}
}

func TestHeadlineHasEachBrokerAtItsBestWindow(t *testing.T) {
	at := func(peer string, window int, perSec float64) *measure.Result {
		r := rate(peer, measure.Mirrored, perSec)
		r.Params.Window, r.CPU = window, float64(window)
		return r
	}
	rows := headline(t, at("warren", 1000, 900), at("warren", 100, 800), at("rabbitmq", 1000, 70), at("rabbitmq", 100, 160))
	for what, want := range map[string][]string{
		"1 KiB, prefetch 500: messages per second":      {"900, 1 run, window 1,000", "160, 1 run, window 100"},
		"… processor time of all nodes per message, µs": {"1,000, 1 run, window 1,000", "100, 1 run, window 100"},
	} {
		if got := rows[what]; len(got) < 2 || !slices.Equal(got[:2], want) {
			t.Errorf("%s: %q, want %q", what, got, want)
		}
	}
}

func TestEverydayTableNamesTheWeakestLoad(t *testing.T) {
	of := func(peer, name string, perSec float64) *measure.Result {
		return &measure.Result{
			Measurement: "everyday", Peer: peer, Queue: measure.Mirrored, CPU: 5,
			Params: measure.Params{Load: name, Library: load.AMQP091}, Everyday: &measure.Everyday{PerSec: perSec},
		}
	}
	var page bytes.Buffer
	all := []*measure.Result{
		of("warren", "connect", 30), of("rabbitmq", "connect", 10), of("warren", "get", 40), of("rabbitmq", "get", 80), of("warren", "rpc", 1),
	}
	if err := Summary(&page, t.TempDir(), all, nil); err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"| 30, 1 run | 10, 1 run | – | 3.00; – | 5, 1 run |", "weakest at `get`", "`rpc`"} {
		if strings.Count(page.String(), text) != 1 {
			t.Errorf("%q is not there once:\n%s", text, &page)
		}
	}
}

func TestRunsWithOtherEncryptionHaveRowsOfTheirOwn(t *testing.T) {
	secure, large, plain := rate("warren", measure.Mirrored, 200), rate("warren", measure.Mirrored, 30), rate("warren", measure.Mirrored, 40)
	secure.Params.TLS, plain.Params.PlainLinks = true, true
	for _, r := range []*measure.Result{large, plain} {
		r.Params.Size, r.Params.Window, r.Params.Prefetch = kib*kib, 5, 50
	}
	rows := headline(t, rate("warren", measure.Mirrored, 100), secure, large, plain)
	for what, want := range map[string]string{
		"1 KiB, prefetch 500: messages per second":                                 "100, 1 run",
		"1 KiB, prefetch 500, window 1,000, clients with TLS: messages per second": "200, 1 run",
		"1 MiB: messages per second":                                               "30, 1 run",
		"1 MiB, window 5, Warren's links not encrypted: messages per second":       "40, 1 run",
	} {
		if cells := rows[what]; len(cells) == 0 || !strings.HasPrefix(cells[0], want) {
			t.Errorf("%s: %q, want %s", what, cells, want)
		}
	}
}
