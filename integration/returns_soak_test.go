//go:build soak

package integration

import (
	"cmp"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// returnedSize is the size of the bodies in BenchmarkReturn, in bytes.
const returnedSize = 100

// BenchmarkReturn measures what it costs to return a backlog after a promotion with loss, with and without gaps between its messages.
// MESSAGES= lists the sizes of the backlog, with commas between them. WARREN_TEST_BINARY= names another binary to measure.
//
//	go test -tags soak -run '^$' -bench 'Return$' -benchtime 1x -timeout 1h ./integration
func BenchmarkReturn(b *testing.B) {
	for size := range strings.SplitSeq(cmp.Or(os.Getenv("MESSAGES"), "100000,1000000"), ",") {
		messages, err := strconv.Atoi(size)
		if err != nil || messages <= 0 {
			b.Fatalf("MESSAGES has %q: want numbers above 0", size)
		}
		for _, gaps := range []bool{false, true} {
			b.Run(fmt.Sprintf("messages=%d/gaps=%t", messages, gaps), func(b *testing.B) { measureReturn(b, messages, gaps) })
		}
	}
}

func measureReturn(b *testing.B, messages int, gaps bool) {
	const patience = 30 * time.Minute
	c, network := cluster.StartCut(b, 3, "")
	leaveBacklog(b, c, messages, gaps)
	c.Ctl(1, "set_policy", "ha", "^orders$", `{"ha-mode":"all"}`)
	cluster.Eventually(b, harness.Hang, "both mirrors have their baselines", func() bool {
		const follows = "this node's copy follows the master"
		return strings.Contains(c.Log(2), follows) && strings.Contains(c.Log(3), follows)
	})
	c.Kill(1)
	cluster.Eventually(b, harness.Hang, "a mirror is master", func() bool { return harness.CopiesOf(c, 2, "orders").Master > 1 })

	conn, ch := harness.DialChannel(b, c, 2)
	defer conn.Close()
	ready := func() int {
		q, err := ch.QueueDeclarePassive("orders", true, false, false, false, nil)
		if err != nil {
			b.Fatal(err)
		}
		return q.Messages
	}
	if n := ready(); n > 0 {
		b.Fatalf("the new master has %d messages already", n)
	}
	sent := func() (sum int64) {
		for from := 1; from <= c.Nodes; from++ {
			for to := 1; to <= c.Nodes; to++ {
				sum += network.Carried(from, to)
			}
		}
		return sum
	}
	sentBefore, writtenBefore := sent(), c.BytesWritten(2)+c.BytesWritten(3)
	c.StartNode(1)
	up := time.Now()
	for ready() < messages {
		if time.Since(up) > patience {
			b.Fatalf("%d of %d messages have returned", ready(), messages)
		}
		time.Sleep(10 * time.Millisecond)
	}
	b.ReportMetric(time.Since(up).Seconds(), "return-s")
	cluster.Eventually(b, patience, "all copies have the backlog", func() bool {
		return strings.Join(harness.QueueColumns(c, 2, "orders", "messages", "synchronised_copies"), " ") == fmt.Sprint(messages, " 3")
	})
	backlog, written := float64(messages*returnedSize), c.BytesWritten(1)+c.BytesWritten(2)+c.BytesWritten(3)-writtenBefore
	if written == 0 {
		b.Fatal("the kernel counts no writes to this file system: set TMPDIR to a directory on a disk")
	}
	b.ReportMetric(float64(written)/backlog, "written/byte")
	b.ReportMetric(float64(sent()-sentBefore)/backlog, "sent/byte")
	b.ReportMetric(0, "ns/op")
}

// leaveBacklog fills the queue "orders" on node 1. For gaps, it publishes twice as many messages and acknowledges every other one.
func leaveBacklog(b *testing.B, c *cluster.Cluster, messages int, gaps bool) {
	conn, ch := harness.DialChannel(b, c, 1)
	check := func(err error) {
		b.Helper()
		if err != nil {
			b.Fatal(err)
		}
	}
	_, err := ch.QueueDeclare("orders", true, false, false, false, nil)
	check(err)
	check(harness.FillFast(b.Context(), c.URI(1), "orders", returnedSize, messages))
	if gaps {
		check(harness.FillFast(b.Context(), c.URI(1), "orders", returnedSize, messages))
		deliveries, err := ch.Consume("orders", "", false, false, false, false, nil)
		check(err)
		for range messages {
			<-deliveries
			check((<-deliveries).Ack(false))
		}
	}
	check(conn.Close())
}
