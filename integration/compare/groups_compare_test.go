//go:build compare

package compare

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"golang.org/x/sys/unix"

	"warren/integration/cluster"
	"warren/integration/harness"
	"warren/metadata/base/must"
)

const (
	groupWorkers = 8
	// groupWindow is how many messages may be published and not yet delivered, so that no backlog grows.
	groupWindow = 2000
	groupBody   = 1000
)

// keyedTarget is where messages with a key go: one queue with groups, or a hash exchange with a queue for each worker.
type keyedTarget struct {
	t             *testing.T
	uri, exchange string
	queues        []string
}

func groupsPolicy(c *cluster.Cluster, queue, mode string) {
	c.Ctl(1, "set_policy", queue, "^"+queue+"$", `{"ha-mode":"all","ha-sync-mode":"automatic","group-by":"routing-key","group-mode":"`+mode+`"}`)
}

func declareTarget(t *testing.T, uri, name, kind string, queues int, args amqp.Table) *keyedTarget {
	k := &keyedTarget{t: t, uri: uri, exchange: name}
	_, ch := harness.ChannelTo(t, uri)
	must.Succeed(t, ch.ExchangeDeclare(name, kind, true, false, false, false, nil))
	for i := range queues {
		queue := name + strings.Repeat("+", i)
		_, err := ch.QueueDeclare(queue, true, false, false, false, args)
		must.Succeed(t, err)
		must.Succeed(t, ch.QueueBind(queue, "1", name, false, nil))
		k.queues = append(k.queues, queue)
	}
	return k
}

func groupedTarget(t *testing.T, c *cluster.Cluster, name, mode string) *keyedTarget {
	groupsPolicy(c, name, mode)
	k := declareTarget(t, c.URI(1), name, "fanout", 1, nil)
	harness.AwaitCopiesAt(t, c, 1, name, "it has two mirrors", harness.InSync(2))
	return k
}

// hashTargets starts RabbitMQ, and returns a function that declares a hash exchange with mirrored queues. It returns nil under ALONE=1.
func hashTargets(t *testing.T) func(name string) *keyedTarget {
	if os.Getenv("ALONE") != "" {
		return nil
	}
	t.Setenv("PLUGINS", hashPlugin)
	p := startPeer(t, peerScript)
	out, err := p.command(t.Context(), "", "ctl", "1", "set_policy", "ha", "^", `{"ha-mode":"all","ha-sync-mode":"automatic"}`).CombinedOutput()
	if err != nil {
		t.Fatalf("set RabbitMQ's policy: %v\n%s", err, out)
	}
	uri := "amqp://guest:guest@127.0.0.1:" + strings.TrimSuffix(peerPort, "0") + "1"
	return func(name string) *keyedTarget {
		return declareTarget(t, uri, name, "x-consistent-hash", groupWorkers, amqp.Table{"x-single-active-consumer": true})
	}
}

// work runs the workers until stop is called. Each calls handle for a message, and then acknowledges that.
func (k *keyedTarget) work(prefetch int, handle func(*amqp.Delivery)) (stop func()) {
	var all sync.WaitGroup
	var connections []*amqp.Connection
	for i := range groupWorkers {
		conn, ch := harness.ChannelTo(k.t, k.uri)
		must.Succeed(k.t, ch.Qos(prefetch, 0, false))
		in, err := ch.Consume(k.queues[i%len(k.queues)], "", false, false, false, false, nil)
		must.Succeed(k.t, err)
		connections = append(connections, conn)
		all.Go(func() {
			for d := range in {
				handle(&d)
				_ = d.Ack(false) // fails only when the worker is stopped
			}
		})
	}
	return func() {
		for _, conn := range connections {
			_ = conn.Close()
		}
		all.Wait()
	}
}

// publish sends persistent messages for as long as key names one, with at most 1,000 of them unconfirmed.
func (k *keyedTarget) publish(size int, key func(n int) (string, bool)) {
	_, ch := harness.ChannelTo(k.t, k.uri)
	must.Succeed(k.t, ch.Confirm(false))
	unconfirmed, body := make([]*amqp.DeferredConfirmation, 1000), make([]byte, size)
	await := func(d *amqp.DeferredConfirmation) {
		if d != nil && !d.Wait() {
			k.t.Fatal("a message was not confirmed")
		}
	}
	for n := 0; ; n++ {
		routingKey, more := key(n)
		if !more {
			break
		}
		await(unconfirmed[n%len(unconfirmed)])
		d, err := ch.PublishWithDeferredConfirm(k.exchange, routingKey, false, false,
			amqp.Publishing{DeliveryMode: amqp.Persistent, Body: body, MessageId: strconv.Itoa(n)})
		must.Succeed(k.t, err)
		unconfirmed[n%len(unconfirmed)] = d
	}
	for _, d := range unconfirmed {
		await(d)
	}
}

// rate returns how many messages a second the workers get, with so many keys. It fails if a key's messages come out of order.
func (k *keyedTarget) rate(keys int) float64 {
	window, last := make(chan struct{}, min(groupWindow, 200*keys)), make([]atomic.Int64, keys)
	var handled atomic.Int64
	stop := k.work(100, func(d *amqp.Delivery) {
		n, _ := strconv.ParseInt(d.MessageId, 10, 64)
		if before := last[n%int64(keys)].Swap(n); before > n {
			k.t.Errorf("message %d comes after %d", n, before)
		}
		handled.Add(1)
		<-window
	})
	defer stop()
	began := time.Now()
	k.publish(groupBody, func(n int) (string, bool) {
		window <- struct{}{}
		return strconv.Itoa(n % keys), time.Since(began) < 5*time.Second
	})
	cluster.Eventually(k.t, harness.Hang, "all messages are delivered", func() bool { return len(window) == 1 })
	return float64(handled.Load()) / time.Since(began).Seconds()
}

func TestGroupRateFigures(t *testing.T) {
	c, hashed := cluster.Start(t, 3), hashTargets(t)
	for _, keys := range []int{1, 100, 10_000} {
		var warren, peer []float64
		for run := range 3 {
			name := fmt.Sprintf("keys-%d-%d", keys, run)
			warren = append(warren, groupedTarget(t, c, name, "ordered").rate(keys))
			if hashed != nil {
				peer = append(peer, hashed(name).rate(keys))
			}
		}
		slices.Sort(warren)
		slices.Sort(peer)
		t.Logf("%d ordered keys, messages a second: Warren %.0f, RabbitMQ %.0f", keys, warren, peer)
	}
}

func (k *keyedTarget) flood(messages, size int) {
	k.publish(size, func(n int) (string, bool) { return "flood", n < messages })
}

// quietWaits publishes one message for each of 100 quiet tenants while workers with a prefetch of 10 work off a flood. It returns how long
// the messages took, in ascending order. A message that has not arrived after the limit is left out.
func (k *keyedTarget) quietWaits(limit time.Duration) (waits []time.Duration) {
	const tenants = 100
	var sent sync.Map
	arrived := make(chan time.Duration, tenants)
	stop := k.work(10, func(d *amqp.Delivery) {
		if at, quiet := sent.Load(d.RoutingKey); quiet {
			arrived <- time.Since(at.(time.Time))
		}
	})
	defer stop()
	k.publish(groupBody, func(n int) (string, bool) {
		time.Sleep(10 * time.Millisecond)
		key := fmt.Sprint("quiet", n)
		sent.Store(key, time.Now())
		return key, n < tenants
	})
	ctx, cancel := context.WithTimeout(k.t.Context(), limit)
	defer cancel()
	for len(waits) < tenants && ctx.Err() == nil {
		select {
		case wait := <-arrived:
			waits = append(waits, wait.Round(100*time.Microsecond))
		case <-ctx.Done():
		}
	}
	slices.Sort(waits)
	return waits
}

func describeWaits(waits []time.Duration) string {
	if len(waits) == 0 {
		return "none has arrived"
	}
	return fmt.Sprintf("%d have arrived, median %v, longest %v", len(waits), waits[len(waits)/2], waits[len(waits)-1])
}

func TestGroupWaitFigures(t *testing.T) {
	c, hashed := cluster.Start(t, 3), hashTargets(t)
	for _, backlog := range []int{100_000, 1_000_000} {
		name := fmt.Sprint("flood-", backlog)
		targets := map[string]*keyedTarget{"Warren": groupedTarget(t, c, name, "fair")}
		if hashed != nil {
			targets["RabbitMQ"] = hashed(name)
		}
		for broker, k := range targets {
			k.flood(backlog, 100)
			t.Logf("100 quiet messages behind %d in %s: %s", backlog, broker, describeWaits(k.quietWaits(time.Minute)))
			_, ch := harness.ChannelTo(t, k.uri)
			for _, queue := range k.queues {
				_, err := ch.QueueDelete(queue, false, false, false)
				must.Succeed(t, err)
			}
		}
	}
}

// Without the cache, the nodes' files are dropped from it every 100 ms, so that the backlog is read from the disk as one would be that is larger than the cache.
func TestGroupFailoverFigures(t *testing.T) {
	for _, cached := range []bool{true, false} {
		t.Run(fmt.Sprint("cached=", cached), func(t *testing.T) {
			const backlog = 1_000_000
			c := cluster.Start(t, 3)
			k := groupedTarget(t, c, "jobs", "fair")
			k.flood(backlog, groupBody)
			if !cached {
				keepUncached(t, c.Dir)
			}
			t.Logf("100 quiet messages behind %d: %s", backlog, describeWaits(k.quietWaits(time.Minute)))
			k.uri = c.URI(2)
			c.Kill(1)
			t.Logf("the same just after the master's crash: %s", describeWaits(k.quietWaits(5*time.Minute)))
		})
	}
}

// keepUncached has the kernel drop the files below a directory from its page cache, until the test ends.
func keepUncached(t *testing.T, dir string) {
	drop := func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return nil // the nodes delete files meanwhile
		}
		if f, err := os.Open(path); err == nil {
			return errors.Join(unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED), f.Close())
		}
		return nil
	}
	var dropping sync.WaitGroup
	t.Cleanup(dropping.Wait)
	dropping.Go(func() {
		for ; t.Context().Err() == nil; time.Sleep(100 * time.Millisecond) {
			if err := filepath.WalkDir(dir, drop); err != nil {
				t.Errorf("empty the page cache: %v", err)
				return
			}
		}
	})
}
