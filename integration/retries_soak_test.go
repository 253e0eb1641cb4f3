//go:build soak

package integration

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
	"warren/metadata/base/must"
)

// BenchmarkRetries has a million messages wait in a queue with three copies. It measures what that adds to the heap of
// the master's node and how fast fresh messages pass, and checks the counts after a restart of all nodes.
//
//	go test -tags soak -run '^$' -bench Retries -benchtime 1x -timeout 1h ./integration
func BenchmarkRetries(b *testing.B) {
	const messages = 1_000_000
	r := startRetryBench(b)
	must.Succeed(r.b, harness.FillFast(b.Context(), r.c.URI(1), "jobs", 16, messages))
	ready := r.heap()
	for attempt := range int64(2) { // a count of 1 could be no more than the mark of a delivery
		r.delay(time.Hour)
		r.consume("jobs", messages, attempt, func(d amqp.Delivery) error { return d.Nack(true, true) })
		r.awaitDelayed(messages)
		if attempt == 0 {
			r.delay(time.Millisecond)
			r.awaitDelayed(0)
		}
	}
	b.ReportMetric(float64(r.heap()-ready)/messages, "bytes/waiting")
	var usual, passing float64
	for range 3 {
		usual, passing = usual+r.rate("plain")/3, passing+r.rate("jobs")/3
	}
	b.ReportMetric(usual, "usual-msgs/s")
	b.ReportMetric(passing, "passing-msgs/s")

	for node := 1; node <= 3; node++ {
		r.c.StopNode(node)
	}
	r.c.StartNodes(1, 2, 3)
	r.awaitDelayed(messages)
	r.delay(time.Millisecond)
	r.consume("jobs", messages, 2, func(d amqp.Delivery) error { return d.Ack(true) })
	b.ReportMetric(0, "ns/op")
}

type retryBench struct {
	backupBench
	profile string
}

func startRetryBench(b *testing.B) retryBench {
	r := retryBench{backupBench: backupBench{b, cluster.Prepare(b, 3)}}
	free, err := net.Listen("tcp", "127.0.0.1:0")
	must.Succeed(r.b, err)
	must.Succeed(r.b, free.Close())
	r.profile = "http://" + free.Addr().String() + "/debug/pprof/heap?gc=1&debug=1"
	r.c.Configure(1, "warren.debug.listen = "+free.Addr().String())
	r.c.StartNodes(1, 2, 3)
	r.c.Ctl(1, "set_policy", "ha", "^", harness.EverywhereInSync)
	r.delay(time.Hour)
	for _, name := range []string{"jobs", "plain"} {
		_, err := r.channel().QueueDeclare(name, true, false, false, false, nil)
		must.Succeed(r.b, err)
	}
	return r
}

func (r retryBench) delay(d time.Duration) {
	r.c.Ctl(1, "set_policy", "--priority", "1", "jobs", "^jobs$", fmt.Sprintf(
		`{"ha-mode":"all","ha-sync-mode":"automatic","delayed-retry-type":"all","delayed-retry-min":%d}`, d.Milliseconds()))
}

func (r retryBench) awaitDelayed(messages int) {
	cluster.Eventually(r.b, time.Minute, fmt.Sprint(messages, " messages wait"), func() bool {
		listed := r.c.Ctl(1, "list_queues", "name", "messages_delayed", "state")
		return strings.Contains(listed, fmt.Sprintf("jobs\t%d\trunning", messages))
	})
}

// consume takes messages, which must have a count, and settles them by the hundred.
func (r retryBench) consume(queue string, messages int, count int64, settle func(amqp.Delivery) error) {
	ch := r.channel()
	must.Succeed(r.b, ch.Qos(1000, 0, false))
	in, err := ch.Consume(queue, "", false, false, false, false, nil)
	must.Succeed(r.b, err)
	for i := 1; i <= messages; i++ {
		d := <-in
		if got, _ := d.Headers["x-delivery-count"].(int64); got != count {
			r.b.Fatalf("message %d has the count %d, want %d", i, got, count)
		}
		if i%100 == 0 {
			must.Succeed(r.b, settle(d))
		}
	}
	must.Succeed(r.b, ch.Close())
}

// rate is how many messages of 1 KiB pass through a queue in a second.
func (r retryBench) rate(queue string) float64 {
	const messages = 200_000
	began, published := time.Now(), make(chan error, 1)
	go func() { published <- harness.FillFast(r.b.Context(), r.c.URI(1), queue, 1024, messages) }()
	r.consume(queue, messages, 0, func(d amqp.Delivery) error { return d.Ack(true) })
	must.Succeed(r.b, <-published)
	return messages / time.Since(began).Seconds()
}

func (r retryBench) heap() (bytes int) {
	for range 2 { // the first collection only empties the pools into their second generation
		answer, err := http.Get(r.profile)
		must.Succeed(r.b, err)
		text, err := io.ReadAll(answer.Body)
		must.Succeed(r.b, harness.FirstOf(err, answer.Body.Close()))
		bytes, err = strconv.Atoi(string(heapAlloc.FindSubmatch(text)[1]))
		must.Succeed(r.b, err)
	}
	return bytes
}
