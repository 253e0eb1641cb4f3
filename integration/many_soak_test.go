//go:build soak

package integration

import (
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// listLimit is ten times what list_queues of 10,000 queues may take on a machine that does nothing else.
const listLimit = 10 * time.Second

// TestListOfManyQueues lists 10,000 queues through each node.
func TestListOfManyQueues(t *testing.T) {
	c := cluster.Start(t, 3)
	harness.DeclareManyQueues(t, c)
	for i := 1; i <= c.Nodes; i++ {
		for _, columns := range [][]string{{"name", "messages"}, {"name", "pid", "slave_pids", "policy", "state"}} {
			began := time.Now()
			out := c.Ctl(i, append([]string{"-s", "list_queues"}, columns...)...)
			took := time.Since(began)
			t.Logf("node %d lists %v in %v", i, columns, took)
			if n := strings.Count(out, "\n"); n != harness.ManyQueues || took > listLimit {
				t.Errorf("node %d lists %d queues in %v, want %d within %v", i, n, took, harness.ManyQueues, listLimit)
			}
		}
	}
}

// TestHTTPWithManyQueues measures pages and scrapes of 10,000 mirrored queues while a client publishes, with all nodes up and with one
// down.
func TestHTTPWithManyQueues(t *testing.T) {
	c := cluster.Start(t, 3)
	c.Ctl(1, "set_policy", "two", "^", `{"ha-mode":"exactly","ha-params":2,"ha-sync-mode":"automatic"}`)
	harness.DeclareManyQueues(t, c)
	load := harness.StartStream(c.URI(1), "", "q00000")
	api := strings.Replace(c.HTTPAddress(1), "//", "//guest:guest@", 1) + "/api/"
	measure := func(t *testing.T) {
		for _, path := range []string{
			"queues?page=50&sort=name", "queues?page=1&name=77", "queues?page=1&sort=messages&sort_reverse=true",
			"queues?page=1&sort=message_stats.publish_details.rate", "queues?columns=name,messages", "copies", "overview", "nodes", "queues",
		} {
			timeAnswers(t, api, path)
		}
		timeAnswers(t, c.MetricsAddress(1), "/metrics")
		timeAnswers(t, c.MetricsAddress(1), "/metrics/per-object")
	}
	t.Run("all up", measure)
	c.Kill(3)
	cluster.Eventually(t, 5*time.Minute, "the masters have moved", func() bool {
		return !strings.Contains(harness.Fetch(t, http.DefaultClient, api+"queues?columns=node"), c.Name(3))
	})
	t.Run("one down", measure)
	load.End(t)
	t.Logf("%d messages were confirmed meanwhile", load.Confirmed)
}

// TestCostOfScrapes measures what it costs a publisher at full speed that all nodes of a cluster with 10,000 mirrored queues are scraped.
// Seconds with and without a scrape take turns.
func TestCostOfScrapes(t *testing.T) {
	const turns, interval = 9, 15 // Prometheus usually scrapes every 15 seconds
	c := cluster.Start(t, 3)
	c.Ctl(1, "set_policy", "two", "^", `{"ha-mode":"exactly","ha-params":2,"ha-sync-mode":"automatic","max-length":1000}`)
	harness.DeclareManyQueues(t, c)
	_, ch := harness.ChannelTo(t, c.URI(1))
	if err := ch.Confirm(false); err != nil {
		t.Fatal(err)
	}
	paths, rates := []string{"", "/metrics", "/metrics/per-object"}, map[string][]float64{}
	for _, path := range slices.Repeat(paths, turns) {
		var scrapes sync.WaitGroup
		for i := 1; i <= c.Nodes && path != ""; i++ {
			scrapes.Go(func() {
				if text := harness.Fetch(t, http.DefaultClient, c.MetricsAddress(i)+path); !strings.HasPrefix(text, "200 ") {
					t.Errorf("%s: %.200s", path, text)
				}
			})
		}
		rates[path] = append(rates[path], publishForASecond(t, ch))
		scrapes.Wait()
	}
	for _, path := range paths {
		r := rates[path]
		slices.Sort(r)
		cost := 100 * (1 - r[turns/2]/rates[""][turns/2]) / interval
		t.Logf("%q: %.0f messages a second (%.0f to %.0f); %.1f %% of %d seconds", path, r[turns/2], r[0], r[turns-1], cost, interval)
		if cost > 5 {
			t.Errorf("scraping %s costs more than 5 %%", path)
		}
	}
}

func publishForASecond(t *testing.T, ch *amqp.Channel) (rate float64) {
	began, n := time.Now(), 0
	message := amqp.Publishing{DeliveryMode: amqp.Persistent, Body: make([]byte, 1024)}
	var window [1000]*amqp.DeferredConfirmation
	for ; time.Since(began) < time.Second; n++ {
		place := &window[n%len(window)]
		if *place != nil && !(*place).Wait() {
			t.Fatal("a message was refused")
		}
		var err error
		if *place, err = ch.PublishWithDeferredConfirm("", "q00000", false, false, message); err != nil {
			t.Fatal(err)
		}
	}
	window[(n-1)%len(window)].Wait()
	return float64(n) / time.Since(began).Seconds()
}

// timeAnswers logs the median of eleven answers.
func timeAnswers(t *testing.T, base, path string) {
	t.Helper()
	took := make([]time.Duration, 11)
	for i := range took {
		began := time.Now()
		if text := harness.Fetch(t, http.DefaultClient, base+path); !strings.HasPrefix(text, "200 ") {
			t.Fatalf("%s: %.200s", path, text)
		}
		took[i] = time.Since(began).Round(time.Millisecond)
	}
	slices.Sort(took)
	t.Logf("%s: %v (%v to %v)", path, took[len(took)/2], took[0], took[len(took)-1])
}
