//go:build soak

package integration

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/ctl/backup/standby"
	"warren/integration/cluster"
	"warren/integration/harness"
	"warren/metadata/base/must"
	"warren/metadata/base/retry"
)

// BenchmarkStandby follows three nodes over a line with a round trip of 50 ms. All masters are on the node behind that line. MESSAGES= is
// the backlog (100,000 messages of 1 KiB), and TURNS= how often a rate is measured with and without the follower (6).
//
//	go test -tags soak -run '^$' -bench Standby -benchtime 1x -timeout 1h ./integration
func BenchmarkStandby(b *testing.B) {
	backlog, _ := strconv.Atoi(cmp.Or(os.Getenv("MESSAGES"), "100000"))
	for _, part := range []struct {
		name string
		run  func(standbyBench)
	}{
		{"switch", standbyBench.ageAndPause}, {"idle", standbyBench.idleRound},
		{"rate-beside", func(r standbyBench) { r.bestRate("beside") }}, {"rate-through", func(r standbyBench) { r.bestRate("backlog") }},
	} {
		b.Run(part.name, func(b *testing.B) {
			r := standbyBench{backupBench: backupBench{b, cluster.Start(b, 3)}, dir: filepath.Join(b.TempDir(), "standby")}
			r.line = cluster.NewNetwork(r.c)
			r.c.Ctl(1, "set_policy", "ha", "^", `{"ha-mode":"all","ha-sync-mode":"automatic"}`)
			r.fill(backlog)
			part.run(r)
			b.ReportMetric(0, "ns/op")
		})
	}
}

type standbyBench struct {
	backupBench
	line *cluster.Network
	dir  string
}

func (r standbyBench) command(beside *cluster.Cluster, args ...string) *exec.Cmd {
	short := beside.Shell("exec bin/warren standby " + strings.Join(args, " ") + " " + r.dir)
	cmd := exec.CommandContext(r.b.Context(), short.Path, short.Args[1:]...)
	cmd.Env = short.Env
	return cmd
}

// follow returns when the follower has caught up.
func (r standbyBench) follow() (stop func()) {
	cmd := r.command(r.c, "follow --address", r.line.FarFromTools(25*time.Millisecond), "--cookie-file", r.c.CookieFile())
	must.Succeed(r.b, cmd.Start())
	r.awaitCut()
	return func() { _, _ = cmd.Process.Kill(), cmd.Wait() }
}

func (r standbyBench) cut() *standby.Cut {
	if record, err := standby.Read(r.dir); err == nil && record.Complete != nil {
		return record.Complete
	}
	return &standby.Cut{}
}

func (r standbyBench) awaitCut() { r.awaitCutAfter(time.Now()) }

func (r standbyBench) awaitCutAfter(t time.Time) {
	cluster.Eventually(r.b, 10*time.Minute, "a new cut", func() bool { return r.cut().Moment.After(t) })
}

// flow publishes a hundred messages each pace, with up to 2,000 under way, and consumes as many, so that the queue keeps its length.
// It counts those that have passed, and stop returns when the last was confirmed.
func (r standbyBench) flow(queue string, pace time.Duration) (passed *atomic.Int64, stop func() time.Time) {
	ctx, cancel := context.WithCancel(r.b.Context())
	out, in, underWay := r.channel(), r.channel(), make(chan *amqp.DeferredConfirmation, 20)
	must.Succeed(r.b, in.Qos(2000, 0, false))
	deliveries, err := in.Consume(queue, "", false, false, false, false, nil)
	must.Succeed(r.b, err)
	passed = new(atomic.Int64)
	var last time.Time
	var clients sync.WaitGroup
	clients.Go(func() {
		defer close(underWay)
		m := amqp.Publishing{DeliveryMode: amqp.Persistent, Body: make([]byte, 1024)}
		for due := time.Now(); ctx.Err() == nil && retry.Sleep(ctx, time.Until(due)); due = due.Add(pace) {
			for i := range 100 {
				if d, err := out.PublishWithDeferredConfirm("", queue, false, false, m); err != nil {
					return
				} else if i == 99 {
					underWay <- d
				}
			}
		}
	})
	clients.Go(func() {
		for d := range underWay {
			if d.Wait() {
				last = time.Now()
				for range 99 {
					<-deliveries
				}
				_ = (<-deliveries).Ack(true) // a seal may have closed the channel
				passed.Add(100)
			}
		}
	})
	return passed, func() time.Time {
		cancel()
		clients.Wait()
		_ = in.Close()
		return last
	}
}

// ageAndPause has 2,000 messages a second pass through the backlog, so each crosses the line.
func (r standbyBench) ageAndPause() {
	const span = time.Minute
	target := cluster.Start(r.b, 3)
	defer r.follow()()
	passed, stop := r.flow("backlog", 50*time.Millisecond)
	var ages []float64
	var room float64
	began := time.Now()
	for ; time.Since(began) < span; retry.Sleep(r.b.Context(), 50*time.Millisecond) {
		cut := r.cut()
		ages, room = append(ages, cut.Age().Seconds()), max(room, float64(r.stored())/float64(cut.Bytes))
	}
	slices.Sort(ages)
	if out, err := r.command(target, "promote -n", target.Name(1)).CombinedOutput(); err != nil {
		r.b.Fatalf("%v\n%s", err, out)
	}
	must.Succeed(r.b, harness.FillFast(r.b.Context(), target.URI(1), "backlog", 1024, 1))
	last := stop()
	r.b.ReportMetric(time.Since(last).Seconds(), "pause-s")
	r.b.ReportMetric(r.cut().Duration().Seconds(), "estimate-s")
	r.b.ReportMetric(float64(passed.Load())/last.Sub(began).Seconds(), "msg/s")
	r.b.ReportMetric(ages[len(ages)*99/100], "age-p99-s")
	r.b.ReportMetric(room, "directory/living")
}

func (r standbyBench) stored() (bytes int64) {
	must.Succeed(r.b, filepath.Walk(r.dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil {
			bytes += info.Size()
		}
		return nil
	}))
	return bytes
}

// bestRate has clients flood a queue without a break, and measures with and without the follower in turns. A turn with it lasts from the end
// of one round to that of a later one, so that it pays for whole rounds.
func (r standbyBench) bestRate(queue string) {
	const rounds = 2
	turns, _ := strconv.Atoi(cmp.Or(os.Getenv("TURNS"), "6"))
	_, err := r.channel().QueueDeclare(queue, true, false, false, false, nil)
	must.Succeed(r.b, err)
	passed, stop := r.flow(queue, 0)
	defer stop()
	type usage struct{ messages, seconds, nodeSeconds float64 }
	began := time.Now()
	now := func() usage {
		work := r.c.ProcessorTime(1) + r.c.ProcessorTime(2) + r.c.ProcessorTime(3)
		return usage{float64(passed.Load()), time.Since(began).Seconds(), work.Seconds()}
	}
	measure := func(sum *usage, wait func()) {
		from := now()
		wait()
		to := now()
		sum.messages, sum.seconds = sum.messages+to.messages-from.messages, sum.seconds+to.seconds-from.seconds
		sum.nodeSeconds += to.nodeSeconds - from.nodeSeconds
		r.b.Logf("%.0f messages a second", (to.messages-from.messages)/(to.seconds-from.seconds))
	}
	var alone, followed usage
	var oldest time.Duration
	rest := func() { retry.Sleep(r.b.Context(), standby.DefaultInterval) }
	rest() // until the journals are as long as they stay
	for range turns {
		measure(&alone, rest)
		end := r.follow()
		measure(&followed, func() {
			for range rounds {
				last := r.cut()
				r.awaitCutAfter(last.Moment)
				oldest = max(oldest, last.Age())
			}
		})
		end()
		measure(&alone, rest)
	}
	r.b.ReportMetric(alone.messages/alone.seconds, "alone-msg/s")
	r.b.ReportMetric(followed.messages/followed.seconds/(alone.messages/alone.seconds), "followed/alone")
	r.b.ReportMetric(followed.nodeSeconds/followed.messages/(alone.nodeSeconds/alone.messages), "node-time-followed/alone")
	r.b.ReportMetric(oldest.Seconds(), "age-max-s")
}

// idleRound has 2,000 further queues, each with a binding and a message.
func (r standbyBench) idleRound() {
	const rounds = 5
	ch := r.channel()
	for i := range 2000 {
		name := fmt.Sprint("queue-", i)
		_, err := ch.QueueDeclare(name, true, false, false, false, nil)
		must.Succeed(r.b, cmp.Or(err, ch.QueueBind(name, "", "amq.fanout", false, nil)))
	}
	must.Succeed(r.b, ch.Publish("amq.fanout", "", false, false, amqp.Publishing{DeliveryMode: amqp.Persistent}))
	defer r.follow()()
	r.awaitCut()
	carried := func() int64 { return r.line.Carried(0, 1) + r.line.Carried(1, 0) }
	before := carried()
	for range rounds {
		r.awaitCut()
	}
	r.b.ReportMetric(float64(carried()-before)/rounds/1e3, "kB/round")
}
