//go:build soak

package integration

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"warren/integration/cluster"
)

// listLimit is ten times what list_queues of 10,000 queues may take on a machine that does nothing else.
const listLimit = 10 * time.Second

// TestListOfManyQueues lists 10,000 queues through each node.
func TestListOfManyQueues(t *testing.T) {
	c := cluster.Start(t, 3)
	declareManyQueues(t, c)
	for i := 1; i <= c.Nodes; i++ {
		for _, columns := range [][]string{{"name", "messages"}, {"name", "pid", "slave_pids", "policy", "state"}} {
			began := time.Now()
			out := c.Ctl(i, append([]string{"-s", "list_queues"}, columns...)...)
			took := time.Since(began)
			t.Logf("node %d lists %v in %v", i, columns, took)
			if n := strings.Count(out, "\n"); n != manyQueues || took > listLimit {
				t.Errorf("node %d lists %d queues in %v, want %d within %v", i, n, took, manyQueues, listLimit)
			}
		}
	}
}

// TestHTTPWithManyQueues measures pages and scrapes of 10,000 mirrored queues while a client publishes, with all nodes up and with one
// down. The limits are for a machine that does nothing else.
func TestHTTPWithManyQueues(t *testing.T) {
	c := cluster.Start(t, 3)
	c.Ctl(1, "set_policy", "two", "^", `{"ha-mode":"exactly","ha-params":2,"ha-sync-mode":"automatic"}`)
	declareManyQueues(t, c)
	load := startStream(c.URI(1), "", "q00000")
	api := strings.Replace(c.HTTPAddress(1), "//", "//guest:guest@", 1) + "/api/"
	measure := func(t *testing.T) {
		for _, path := range []string{
			"queues?page=50&sort=name", "queues?page=1&name=77", "queues?page=1&sort=messages&sort_reverse=true",
			"queues?page=1&sort=message_stats.publish_details.rate", "queues?columns=name,messages", "copies", "overview", "nodes",
		} {
			answersWithin(t, api, path, 200*time.Millisecond)
		}
		answersWithin(t, api, "queues", time.Second)
		answersWithin(t, c.MetricsAddress(1), "/metrics", time.Second)
		answersWithin(t, c.MetricsAddress(1), "/metrics/per-object", time.Second)
	}
	t.Run("all up", measure)
	c.Kill(3)
	cluster.Eventually(t, 5*time.Minute, "the masters have moved", func() bool {
		return !strings.Contains(fetch(t, http.DefaultClient, api+"queues?columns=node"), c.Name(3))
	})
	t.Run("one down", measure)
	load.end(t)
	t.Logf("%d messages were confirmed meanwhile", load.confirmed)
}

// answersWithin compares the median of eleven answers with a limit.
func answersWithin(t *testing.T, base, path string, limit time.Duration) {
	t.Helper()
	took := make([]time.Duration, 11)
	for i := range took {
		began := time.Now()
		if text := fetch(t, http.DefaultClient, base+path); !strings.HasPrefix(text, "200 ") {
			t.Fatalf("%s: %.200s", path, text)
		}
		took[i] = time.Since(began).Round(time.Millisecond)
	}
	slices.Sort(took)
	median := took[len(took)/2]
	t.Logf("%s: %v (%v to %v)", path, median, took[0], took[len(took)-1])
	if median > limit {
		t.Errorf("%s takes longer than %v", path, limit)
	}
}
