//go:build ci

package simulation

import (
	"context"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"strconv"
	"sync"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

func TestTenantHistories(t *testing.T) {
	playSeeds(t, plot{kind: queuesKind, nodes: 3, faults: 6, only: "single", tenant: true}, 2)
}

// backlogWorker takes one message after the other. It acknowledges the first few, and then hangs; without such a number it
// goes on for ever. One that crashes loses its connection at the first message, and is started again after that pause.
type backlogWorker struct {
	prefetch, first int
	forgets         int // so many of its first messages
	takes           time.Duration
	fails           bool
	crashes         time.Duration
}

type backlogCase struct {
	args       rabbit.Table
	workers    []backlogWorker
	first      int  // messages at the beginning
	fed        bool // with a message each second
	says, note string
}

func backlogCases() map[string]backlogCase {
	type team = []backlogWorker
	quick, slow := backlogWorker{prefetch: 10, takes: 40 * time.Millisecond}, backlogWorker{prefetch: 1, takes: 4 * time.Second}
	hung, failing := backlogWorker{prefetch: 10, takes: time.Hour}, backlogWorker{prefetch: 1, takes: time.Second, fails: true}
	long := backlogWorker{prefetch: 1, takes: 100 * time.Second}
	retries := rabbit.Table{"x-delayed-retry-type": "all", "x-delayed-retry-min": 5000}
	return map[string]backlogCase{
		"healthy":   {workers: team{quick}, fed: true, says: `^$`},
		"abandoned": {first: 5, note: "queues_growing", says: `no consumer; it has 5 messages ready, and its oldest is 4 minutes old`},
		"stuck": {workers: team{quick, hung, quick}, fed: true, note: "consumers_stuck",
			says: `^Consumer 'worker-2' has held 10 messages for 4 minutes, while the others take 4\d ms\.$`},
		"stuck alone": {workers: team{{prefetch: 1, first: 3, takes: time.Second}}, first: 9, note: "consumers_stuck",
			says: `'worker-1' has held 1 message for 4 minutes, while a message used to take 1 s`},
		"never began": {workers: team{hung, hung}, fed: true, note: "consumers_stuck", says: `has finished none, while \d+ more came .*; 2 consumers`},
		"busy": {workers: team{slow, slow}, fed: true, note: "queues_growing",
			says: `^All 2 consumers are busy, and a message is held for 4 s: the queue has grown by \d+ in`},
		"no prefetch": {workers: team{{takes: 2 * time.Second}}, fed: true, note: "queues_growing",
			says: `^Consumer 'worker-1' is busy, and has no prefetch: it holds 13\d messages, which stay there for 2 minutes; the queue has grown by`},
		"slow among quick": {workers: team{quick, {takes: 10 * time.Second}, quick}, fed: true, note: "queues_growing",
			says: `^Consumer 'worker-2' is busy, and has no prefetch: it holds 6\d messages`},
		"slow with a prefetch": {workers: team{quick, {prefetch: 10, takes: 20 * time.Second}}, fed: true,
			says: `^Consumer 'worker-2' is busy, and has a prefetch of 10: it holds \d+ messages, which stay there for 3 minutes\.$`},
		"forgetful": {workers: team{{prefetch: 10, forgets: 1, takes: 40 * time.Millisecond}}, fed: true,
			says: `^No message is ready, but consumers hold \d unacknowledged messages?, and the oldest is 4 minutes old\.$`},
		"large prefetch": {workers: team{{prefetch: 1000, takes: 2 * time.Second}}, fed: true, note: "queues_growing", says: `has a prefetch of 1000: it holds 13\d`},
		"hung after a batch": {workers: team{{first: 100, takes: time.Second}}, first: 200, note: "consumers_stuck",
			says: `has held 100 messages for 2 minutes, while a message used to take 1 s`},
		"crashing": {workers: team{{prefetch: 1, takes: time.Second, crashes: 50 * time.Second}}, fed: true, note: "messages_returning",
			says: `^The same messages keep coming back: one has returned 6 times in 4 minutes, and its last consumer ended without an answer`},
		"failing slowly": {workers: team{{prefetch: 1, takes: 25 * time.Second, fails: true}}, first: 5, note: "messages_returning",
			says: `^The same messages keep coming back: consumers have returned one 1\d times in 4 minutes`},
		"a batch without a prefetch": {workers: team{{takes: 3 * time.Second}}, first: 200, says: `will be gone in about [45] minutes`},
		"poisoned":                   {workers: team{failing}, fed: true, note: "messages_returning", says: `keep coming back: .* returned them \d\d times, and finished 0`},
		"paused":                     {workers: team{quick}, first: 3, note: "queues_paused", says: `has paused the queue, .* 3 messages ready`},
		"shrinking":                  {workers: team{{prefetch: 1, takes: time.Second}}, first: 600, says: `will be gone in about 5 minutes`},
		"long tasks":                 {workers: team{long, long}, first: 20, says: `busy, and a message is held for 100 s|will be gone`},
		"first task":                 {workers: team{hung}, first: 20, says: `it is stuck or has a long task`},
		"delay": {args: rabbit.Table{"x-message-ttl": 100_000, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "parked"},
			fed: true, says: `delays messages until they expire`},
		"parked":   {says: `Dead letters are parked`},
		"stream":   {args: rabbit.Table{"x-queue-type": "stream"}, workers: team{hung}, fed: true, says: `A stream keeps`},
		"retrying": {args: retries, workers: team{failing}, first: 3, says: `delayed retries have failed .* has 3 messages`},
		"retrying all": {args: retries, workers: team{{prefetch: 10, takes: 40 * time.Millisecond, fails: true}}, first: 30, note: "messages_returning",
			says: `^The same messages keep coming back: in the last 4 minutes, \d+ delayed retries have failed and no message was finished`},
	}
}

func (w backlogWorker) run(ctx context.Context, deliveries <-chan rabbit.Delivery) {
	for done := 0; w.first == 0 || done < w.first; done++ {
		select {
		case <-ctx.Done():
			return
		case d := <-deliveries:
			if done < w.forgets {
				continue
			}
			if sleep(ctx, w.takes) != nil || w.crashes > 0 || w.fails && d.Reject(true) != nil || !w.fails && d.Ack(false) != nil {
				return
			}
		}
	}
}

func (w backlogWorker) connect(c *Cluster, queue string, i int) (*rabbit.Connection, <-chan rabbit.Delivery) {
	conn, err := c.Nodes[1].dialWith(rabbit.Table{"connection_name": fmt.Sprint("worker-", i+1)})
	must(c.t, err)
	ch, err := conn.Channel()
	must(c.t, err)
	must(c.t, ch.Qos(w.prefetch, 0, false))
	deliveries, err := ch.Consume(queue, fmt.Sprint(i), false, false, false, false, nil)
	must(c.t, err)
	return conn, deliveries
}

func (b backlogCase) start(ctx context.Context, t *testing.T, c *Cluster, queue string, running *sync.WaitGroup) {
	declareQueue(t, c.Nodes[0].channel(), queue, b.args)
	if queue == "paused" {
		insist(c.Nodes[0], admin.PauseQueue, admin.ObjectName{VHost: "/", Name: queue})
	}
	for i, w := range b.workers {
		conn, deliveries := w.connect(c, queue, i)
		running.Go(func() {
			defer func() { conn.Close() }()
			for w.run(ctx, deliveries); w.crashes > 0; w.run(ctx, deliveries) {
				conn.Close()
				if sleep(ctx, w.crashes) != nil {
					return
				}
				conn, deliveries = w.connect(c, queue, i)
			}
			<-ctx.Done()
		})
	}
	ch := c.Nodes[1].channel()
	running.Go(func() {
		for i := 0; i < b.first || b.fed && sleep(ctx, time.Second) == nil; i++ {
			_ = ch.Publish("", queue, false, false, rabbit.Publishing{Body: []byte("x"), DeliveryMode: rabbit.Persistent}) // the sentence would show it
		}
	})
}

func (n *Node) backlogNotes() map[string]string {
	notes := map[string]string{}
	must(n.c.t, n.Ask(func(ctx context.Context, a admin.Node) error {
		d, err := admin.Examine.Ask(ctx, a, admin.Scope{})
		for _, f := range d.Findings {
			for _, s := range f.Subjects {
				if f.Severity == admin.SeverityNote {
					notes[s.Name] = f.Kind
				}
			}
		}
		return err
	}))
	return notes
}

func (n *Node) says(t *testing.T, queue, pattern string) {
	t.Helper()
	var ring struct{ Backlog admin.BacklogDiagnosis }
	n.requestJSON("GET", "queues/%2F/"+url.PathEscape(queue)+"/ring", "", &ring)
	t.Log(queue, ": ", ring.Backlog.Text)
	if !regexp.MustCompile(pattern).MatchString(ring.Backlog.Text) {
		t.Errorf("%q should say %s", queue, pattern)
	}
}

type shownConsumer struct {
	Name    string  `json:"connection_name"`
	User    string  `json:"user"`
	Holds   int     `json:"messages_unacknowledged"`
	Age     int     `json:"oldest_unacknowledged_age"`
	AtLeast bool    `json:"oldest_unacknowledged_age_at_least"`
	Rate    float64 `json:"ack_rate"`
}

func (n *Node) shownConsumers(queue string) []shownConsumer {
	var q struct {
		Consumers []shownConsumer `json:"consumer_details"`
	}
	n.requestJSON("GET", "queues/%2F/"+queue, "", &q)
	return q.Consumers
}

func TestStagedBacklogsSayWhyTheyGrow(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		var running sync.WaitGroup
		defer running.Wait()
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		n, cases, want := c.Nodes[2], backlogCases(), map[string]string{}
		n.putPolicy("all", ".", 0, `{"ha-mode":"all","ha-sync-mode":"automatic"}`)
		for queue, b := range cases {
			b.start(ctx, t, c, queue, &running)
			if b.note != "" {
				want[queue] = b.note
			}
		}
		for range 18 {
			time.Sleep(15 * time.Second)
			for queue, kind := range n.backlogNotes() {
				if want[queue] == "" {
					t.Errorf("a false alarm about %q: %s", queue, kind)
				}
			}
		}
		if got := n.backlogNotes(); !maps.Equal(got, want) {
			t.Errorf("the doctor notes %v, and not %v", got, want)
		}
		for queue, b := range cases {
			n.says(t, queue, b.says)
		}
		k := n.shownConsumers("stuck")
		if k[0].Rate+k[2].Rate != 1 || k[0].Age != 0 || k[1].Age < 265 || k[1] != (shownConsumer{"worker-2", "guest", 10, k[1].Age, false, 0}) {
			t.Errorf("the consumers are %+v", k)
		}
		k = n.shownConsumers("stream")
		if k[0].Holds != 10 || k[0].Age < 265 {
			t.Errorf("the stream's reader is %+v", k)
		}
		c.Nodes[0].Kill()
		time.Sleep(70 * time.Second)
		k = n.shownConsumers("stuck")
		if k[1].Holds != 10 || !k[1].AtLeast || n.backlogNotes()["stuck"] != "consumers_stuck" {
			t.Errorf("after a failover the consumers are %+v, and the notes %v", k, n.backlogNotes())
		}
	})
}

// stageBacklogs starts the cases with their masters on the first node, and their clients on the second.
func stageBacklogs(t *testing.T, cases map[string]backlogCase, test func(*testing.T, *Cluster)) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		var running sync.WaitGroup
		defer running.Wait()
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		c.Nodes[2].putPolicy("all", ".", 0, `{"ha-mode":"all","ha-sync-mode":"automatic"}`)
		for queue, b := range cases {
			b.start(ctx, t, c, queue, &running)
		}
		test(t, c)
	})
}

// judges checks the sentences and the doctor's notes.
func (n *Node) judges(t *testing.T, cases map[string]backlogCase) {
	t.Helper()
	notes := n.backlogNotes()
	for queue, b := range cases {
		n.says(t, queue, b.says)
		if notes[queue] != b.note {
			t.Errorf("the doctor notes %q of %q, and not %q", notes[queue], queue, b.note)
		}
	}
}

// alarming is the sum of the series of a queue that an alert goes by, over the nodes that run.
func (c *Cluster) alarming(metric, queue string) (sum float64) {
	series := regexp.MustCompile(`(?m)^warren_queue_` + metric + `\{queue="` + queue + `".*\} (\S+)$`)
	for _, n := range c.Nodes {
		if !n.runs() {
			continue
		}
		if found := series.FindStringSubmatch(n.page(":15692/metrics/per-object")); found != nil {
			value, err := strconv.ParseFloat(found[1], 64)
			must(c.t, err)
			sum += value
		}
	}
	return sum
}

func TestStagedBacklogsOutliveTheirMasters(t *testing.T) {
	type team = []backlogWorker
	expiring := rabbit.Table{"x-message-ttl": 3600_000, "x-dead-letter-exchange": "amq.fanout"}
	cases := map[string]backlogCase{
		"hung": {workers: team{{prefetch: 1, first: 3, takes: time.Second}}, first: 9, note: "consumers_stuck",
			says: `^Consumer 'worker-1' has held 1 message for at least .*, while a message used to take 1 s`},
		"dead": {args: expiring, first: 9, note: "queues_growing", says: `^The queue has no consumer`},
		"short-lived": {args: rabbit.Table{"x-message-ttl": 30_000, "x-dead-letter-exchange": "amq.fanout"}, fed: true, note: "queues_growing",
			says: `^The queue has no consumer, and \d+ messages expired in the last`},
		"delay":      {args: expiring, first: 9, says: `delays messages`},
		"long tasks": {workers: team{{prefetch: 1, takes: 100 * time.Second}}, first: 20, says: `takes 100 s|will be gone`},
		"no prefetch": {workers: team{{takes: 2 * time.Second}}, fed: true, note: "queues_growing",
			says: `'worker-1' is busy, and has no prefetch`},
	}
	stageBacklogs(t, cases, func(t *testing.T, c *Cluster) {
		c.Nodes[2].putPolicy("later", "^dead$", 1, `{"ha-mode":"nodes","ha-params":["rabbit@n1"]}`)
		c.Nodes[2].sees("dead", "it has no mirror", func(q info.Queue) bool { return len(q.Mirrors) == 0 })
		conn, deliveries := backlogWorker{prefetch: 1}.connect(c, "dead", 0)
		must(t, (<-deliveries).Ack(false))
		other, _ := backlogWorker{prefetch: 1}.connect(c, "short-lived", 0)
		time.Sleep(time.Minute + time.Second)
		must(t, conn.Close())
		must(t, other.Close())
		c.Nodes[2].putPolicy("later", "^dead$", 1, `{"ha-mode":"all","ha-sync-mode":"automatic"}`)
		time.Sleep(110 * time.Second)
		c.Nodes[0].Kill()
		time.Sleep(80 * time.Second)
		c.Nodes[2].judges(t, cases)
		if c.alarming("consumers_stuck", "hung") != 1 || c.alarming("backlog_age_seconds", "dead") < 180 {
			t.Error("the alerts have lost sight of a consumer")
		}

		c.Nodes[0].Start()
		c.Nodes[0].sees("dead", "all mirrors are back", func(q info.Queue) bool { return len(q.InSync) == 2 })
		time.Sleep(5 * time.Second)
		c.crashAll(func() {})
		must(t, c.Nodes[1].Connect().Close())
		conn, _ = backlogWorker{prefetch: 1}.connect(c, "hung", 0)
		defer conn.Close()
		time.Sleep(80 * time.Second)
		c.Nodes[2].says(t, "hung", `has held 1 message for .*, while a message used to take 1 s`)
		c.Nodes[2].says(t, "dead", cases["dead"].says)
	})
}

func TestStagedVisitLeavesADelayQueueIntended(t *testing.T) {
	expiring := rabbit.Table{"x-message-ttl": 3600_000, "x-dead-letter-exchange": "amq.fanout"}
	delaying := backlogCase{args: expiring, first: 50, says: `delays messages`}
	deserted := backlogCase{args: expiring, first: 50, note: "queues_growing", says: `^The queue has no consumer`}
	cases := map[string]backlogCase{
		"looked at": delaying, "one taken twice": delaying, "many taken once": delaying, "periodic job": deserted, "hung worker": deserted,
	}
	stageBacklogs(t, cases, func(t *testing.T, c *Cluster) {
		visit := func(queue string, takes int, stays time.Duration) {
			conn, deliveries := backlogWorker{prefetch: 1}.connect(c, queue, 0)
			for range takes {
				must(t, (<-deliveries).Ack(false))
			}
			time.Sleep(stays)
			must(t, conn.Close())
		}
		visit("looked at", 0, 10*time.Second)
		visit("one taken twice", 1, time.Second)
		visit("many taken once", 30, time.Second)
		visit("periodic job", 8, time.Second)
		visit("hung worker", 0, 70*time.Second)
		visit("one taken twice", 1, time.Second)
		visit("periodic job", 8, time.Second)
		time.Sleep(70 * time.Second)
		c.Nodes[2].judges(t, cases)
		c.Nodes[0].Kill()
		time.Sleep(70 * time.Second)
		c.Nodes[2].judges(t, cases)
	})
}

// relay has a worker publish a result for each message of a queue, on its own connection or on another.
func (c *Cluster) relay(ctx context.Context, queue string, apart bool) {
	conn, deliveries := backlogWorker{prefetch: 1}.connect(c, queue, 0)
	if apart {
		conn = c.Nodes[1].Connect()
	}
	results, err := conn.Channel()
	must(c.t, err)
	must(c.t, results.Confirm(false))
	go func() {
		for d := range deliveries {
			if sleep(ctx, time.Second) != nil {
				return
			}
			if confirm, err := results.PublishWithDeferredConfirm("", "nowhere", false, false, rabbit.Publishing{}); err == nil && confirm.Wait() {
				_ = d.Ack(false) // the sentence would show it
			}
		}
	}()
}

func TestStagedBlockedWorkersAreNotStuck(t *testing.T) {
	for reason, block := range map[string]func(n *Node, on bool){
		"max-bytes of 1000": func(n *Node, on bool) {
			limits := map[bool]string{true: `{"max-bytes":1000}`, false: `{"max-bytes":1000000}`}
			insist(n, admin.SetVHostLimits, admin.Limits{Owner: "/", Definition: limits[on]})
		},
		"low on disk": func(n *Node, on bool) {
			insist(n, admin.SetDiskFreeLimit, admin.Threshold{Absolute: map[bool]uint64{true: 1 << 50, false: 1}[on]})
		},
	} {
		cases := map[string]backlogCase{
			"together": {first: 200, note: "consumers_blocked",
				says: `^Consumer 'worker-1' has held 1 message for .*: its connection also publishes, and is blocked \(.*` + reason},
			"apart": {first: 200, note: "consumers_blocked", says: `may be waiting to publish: publishers are blocked \(.*` + reason},
			"hung": {workers: []backlogWorker{{prefetch: 1, first: 3, takes: time.Second}}, first: 9, note: "consumers_stuck",
				says: `used to take 1 s`},
		}
		t.Run(reason, func(t *testing.T) {
			stageBacklogs(t, cases, func(t *testing.T, c *Cluster) {
				n := c.Nodes[2]
				c.relay(t.Context(), "together", false)
				c.relay(t.Context(), "apart", true)
				time.Sleep(70 * time.Second)
				block(n, true)
				time.Sleep(70 * time.Second)
				n.judges(t, cases)
				if c.alarming("consumers_stuck", "together") != 0 || c.alarming("consumers_stuck", "hung") != 1 {
					t.Error("the alert is about the wrong consumer")
				}
				block(n, false)
				time.Sleep(40 * time.Second)
				n.says(t, "together", `will be gone`)
			})
		})
	}
}
