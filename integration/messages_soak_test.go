//go:build soak

package integration

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// BenchmarkMessages fills a queue with b.N persistent messages of 1 KiB, searches them and moves them.
func BenchmarkMessages(b *testing.B) {
	for _, nodes := range []int{1, 3} {
		b.Run(fmt.Sprint("copies=", nodes), func(b *testing.B) {
			c := cluster.Start(b, nodes)
			if nodes > 1 {
				c.Ctl(1, "set_policy", "all", ".", `{"ha-mode":"all"}`)
			}
			harness.HTTPAPI(b, c, 1, "PUT", "queues/%2F/from", `{"durable":true}`)
			harness.HTTPAPI(b, c, 1, "PUT", "queues/%2F/to", `{"durable":true}`)
			run := func(want, command string) func() {
				return func() {
					out, err := c.Shell(cluster.Binary(b) + " messages " + command + " -n " + c.Name(1)).CombinedOutput()
					if err != nil || !strings.Contains(string(out), want) {
						b.Errorf("%s: %s, %v", command, out, err)
					}
				}
			}
			// Half a minute after the binary was built or copied, the kernel would write it out, and hold up every sync meanwhile.
			syscall.Sync()
			besideAClient(b, c, "publish", func() {
				if err := harness.FillFast(b.Context(), c.URI(1), "from", 1024, b.N); err != nil {
					b.Error(err)
				}
			})
			besideAClient(b, c, "search", run("0", "count from --body 4711-absent"))
			besideAClient(b, c, "move", run(" 0 failed", "move from --to to --yes"))
			b.ReportMetric(0, "ns/op")
		})
	}
}

// besideAClient reports the rate of some work and the master's resident memory meanwhile. It also reports the longest
// wait of a client of the queue, for a confirm or for a message.
func besideAClient(b *testing.B, c *cluster.Cluster, name string, work func()) {
	conn, ch := harness.DialChannel(b, c, 1)
	defer conn.Close()
	var confirm, get time.Duration
	var memory int
	timed := func(longest *time.Duration, f func() error) {
		began := time.Now()
		if err := f(); err != nil {
			b.Error(err)
		}
		*longest = max(*longest, time.Since(began))
	}
	timed(&confirm, func() error { return ch.Confirm(false) })
	ctx, stop := context.WithCancel(b.Context())
	var client sync.WaitGroup
	client.Go(func() {
		for tick := time.Tick(20 * time.Millisecond); ctx.Err() == nil; <-tick {
			timed(&confirm, func() error {
				d, err := ch.PublishWithDeferredConfirm("", "from", false, false, amqp.Publishing{DeliveryMode: amqp.Persistent})
				if err == nil {
					d.Wait()
				}
				return err
			})
			timed(&get, func() error { _, _, err := ch.Get("from", true); return err })
			memory = max(memory, c.ResidentMemory(1))
		}
	})
	began := time.Now()
	work()
	b.ReportMetric(float64(b.N)/time.Since(began).Seconds(), name+"/s")
	stop()
	client.Wait()
	b.ReportMetric(float64(confirm.Milliseconds()), name+"-confirm-ms")
	b.ReportMetric(float64(get.Milliseconds()), name+"-get-ms")
	b.ReportMetric(float64(memory>>20), name+"-MiB")
}
