//go:build soak

package integration

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// BenchmarkAlterBacklog alters a queue with three copies and b.N messages of 1 KiB. For each change, it reports the longest time that a
// client of the queue has needed to publish a message and to get one.
func BenchmarkAlterBacklog(b *testing.B) {
	c := cluster.Start(b, 3)
	c.Ctl(1, "set_policy", "all", ".", `{"ha-mode":"all"}`)
	harness.HTTPAPI(b, c, 1, "PUT", "queues/%2F/jobs", `{"durable":false}`)
	if err := harness.FillFast(b.Context(), c.URI(1), "jobs", 1024, b.N); err != nil {
		b.Fatal(err)
	}
	for _, step := range []struct{ name, options string }{
		{"none", "--finish"}, {"durable", "--durable"}, {"ttl", "--set x-message-ttl=3600000"}, {"priorities", "--set x-max-priority=5"},
		{"none", "--finish"}, {"single-active", "--set x-single-active-consumer=true --unset x-max-priority"}, {"quorum", "--type quorum"},
		{"classic", "--type classic"},
	} {
		pause := longestPause(b, c, func() { c.Ctl(1, append([]string{"alter_queue", "jobs"}, strings.Fields(step.options)...)...) })
		b.ReportMetric(float64(pause.Milliseconds()), step.name+"-ms")
	}
	b.ReportMetric(0, "ns/op")
}

// longestPause returns the longest round of a client on another node that publishes and gets messages without a break, during some work.
func longestPause(b *testing.B, c *cluster.Cluster, work func()) (longest time.Duration) {
	conn, ch := harness.DialChannel(b, c, 2)
	defer conn.Close()
	err := ch.Confirm(false)
	ctx, cancel := context.WithCancel(b.Context())
	var client sync.WaitGroup
	client.Go(func() {
		for err == nil && ctx.Err() == nil {
			began := time.Now()
			var confirm *amqp.DeferredConfirmation
			if confirm, err = ch.PublishWithDeferredConfirm("", "jobs", false, false, amqp.Publishing{DeliveryMode: amqp.Persistent}); err == nil {
				confirm.Wait()
				_, _, err = ch.Get("jobs", true)
			}
			longest = max(longest, time.Since(began))
		}
	})
	work()
	cancel()
	client.Wait()
	if err != nil {
		b.Fatal(err)
	}
	return longest
}

// BenchmarkAlterMany gives b.N mirrored queues priorities with one command, and then makes them quorum queues.
func BenchmarkAlterMany(b *testing.B) {
	c := cluster.Start(b, 3)
	c.Ctl(1, "set_policy", "all", ".", `{"ha-mode":"all"}`)
	queues := make([]string, b.N)
	for i := range queues {
		queues[i] = fmt.Sprintf(`{"vhost":"/","name":"q%d","durable":true}`, i)
	}
	if r := c.Session("rabbitmqctl", 1, `{"queues":[`+strings.Join(queues, ",")+"]}", "import_definitions", "-"); r.Code != 0 {
		b.Fatalf("%+v", r)
	}
	for _, options := range []string{"--set x-max-priority=5", "--type quorum"} {
		began := time.Now()
		c.Ctl(1, append([]string{"alter_queue", "--pattern", "^q"}, strings.Fields(options)...)...)
		b.ReportMetric(time.Since(began).Seconds(), strings.Fields(options)[1]+"-s")
	}
	b.ReportMetric(0, "ns/op")
}
