//go:build soak

package integration

import (
	"cmp"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"warren/bench/load"
	"warren/integration/cluster"
	"warren/integration/harness"
	"warren/metadata/base/must"
)

// releaseWithoutKeeping is the commit of 0.8.0, the last release that keeps no removed messages.
const releaseWithoutKeeping = "a53c11ce"

// BenchmarkKeepingCost sends the main load through a cluster of this build and through one of 0.8.0 at the same time, so that both meet the
// same machine. It reports the ratio of their nodes' processor time. BINARY_0_8= names a built binary of that release.
//
//	go test -tags soak -run '^$' -bench 'KeepingCost$' -benchtime 1x -count 3 ./integration
func BenchmarkKeepingCost(b *testing.B) {
	old := os.Getenv("BINARY_0_8")
	if old == "" {
		old = cluster.Build(b, cluster.SourcesOf(b, releaseWithoutKeeping), "./ctl/warren")
	}
	for _, keep := range []string{"default", "all"} {
		b.Run("keep-removed="+keep, func(b *testing.B) {
			clusters := []*cluster.Cluster{cluster.Start(b, 3), cluster.StartWith(b, 3, old)}
			used, loads := make([]time.Duration, len(clusters)), errgroup.Group{}
			for i, c := range clusters {
				definition := `{"ha-mode":"all"}`
				if i == 0 && keep == "all" {
					definition = `{"ha-mode":"all","keep-removed":"all"}`
				}
				c.Ctl(1, "set_policy", "ha", "^orders$", definition)
				declareOrders(b, c)
				cluster.Eventually(b, harness.Hang, "the queue has three copies", func() bool {
					return harness.QueueColumns(c, 1, "orders", "synchronised_copies")[0] == "3"
				})
			}
			for i, c := range clusters {
				used[i] = -processorTime(c)
				loads.Go(func() error { return passMainLoad(b, c) })
			}
			must.Succeed(b, loads.Wait())
			for i, c := range clusters {
				used[i] += processorTime(c)
			}
			b.ReportMetric(float64(used[0])/float64(used[1]), "cpu/cpu-of-0.8")
			b.ReportMetric(float64(used[0].Microseconds())/mainLoadMessages, "cpu-µs/message")
			b.ReportMetric(0, "ns/op")
		})
	}
}

const mainLoadMessages = 600_000

// passMainLoad publishes persistent messages of 1 KiB with confirms, and consumes them on another node.
func passMainLoad(b *testing.B, c *cluster.Cluster) error {
	g := load.Start(b.Context(), load.Plan{
		Publishers: []load.PublisherConfig{
			{URIs: []string{c.URI(1)}, Queue: "orders", Size: 1024, Persistent: true, Window: 1000, Messages: mainLoadMessages},
		},
		Consumers: []load.ConsumerConfig{{URIs: []string{c.URI(2)}, Queue: "orders", Prefetch: 500, AckEvery: 1}},
	})
	defer g.Close()
	<-g.Publishers[0].Done()
	return cmp.Or(g.Failed(), g.Drain(b.Context(), harness.Hang))
}

func processorTime(c *cluster.Cluster) (sum time.Duration) {
	for i := 1; i <= c.Nodes; i++ {
		sum += c.ProcessorTime(i)
	}
	return sum
}

func declareOrders(b *testing.B, c *cluster.Cluster) {
	conn, ch := harness.DialChannel(b, c, 1)
	defer conn.Close()
	_, err := ch.QueueDeclare("orders", true, false, false, false, nil)
	must.Succeed(b, err)
}

// BenchmarkRemoved purges a backlog on one node, and times searches through it and its replay. GIGABYTES= lists the sizes of the backlog,
// with commas between them. The disk needs room for twice the largest.
//
//	go test -tags soak -run '^$' -bench 'Removed$' -benchtime 1x -timeout 1h ./integration
func BenchmarkRemoved(b *testing.B) {
	const bodySize = 4000
	for size := range strings.SplitSeq(cmp.Or(os.Getenv("GIGABYTES"), "1,10"), ",") {
		gigabytes, err := strconv.ParseFloat(size, 64)
		if err != nil || gigabytes <= 0 {
			b.Fatalf("GIGABYTES has %q: want numbers above 0", size)
		}
		b.Run("gigabytes="+size, func(b *testing.B) {
			c, messages := cluster.Start(b, 1), int(gigabytes*1e9/bodySize)
			declareOrders(b, c)
			must.Succeed(b, harness.FillFast(b.Context(), c.URI(1), "orders", bodySize, messages))
			began := time.Now()
			c.Ctl(1, "purge_queue", "orders")
			b.ReportMetric(time.Since(began).Seconds(), "purge-s")
			timed := func(unit string, want int, args ...string) {
				// The cluster's own commands have a time limit, which a large replay exceeds.
				command := exec.CommandContext(b.Context(), cluster.Binary(b), append([]string{"messages"}, append(args, "-n", c.Name(1))...)...)
				command.Env = c.Shell("").Env
				began := time.Now()
				out, err := command.Output()
				b.ReportMetric(time.Since(began).Seconds(), unit)
				if err != nil || !strings.Contains(string(out), strconv.Itoa(want)) {
					b.Fatalf("%v says %q, want the number %d: %v", args, out, want, err)
				}
			}
			timed("count-s", messages, "count", "orders", "--removed", "purged")
			timed("search-s", 0, "count", "orders", "--removed", "purged", "--message-id", "none")
			timed("replay-s", messages, "replay", "orders", "--removed", "purged", "--yes")
			b.ReportMetric(float64(c.ResidentMemory(1))/(1<<20), "resident-MiB")
			b.ReportMetric(0, "ns/op")
		})
	}
}
