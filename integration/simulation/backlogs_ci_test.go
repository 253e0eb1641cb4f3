//go:build ci

package simulation

import (
	"context"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"sync"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
)

func TestTenantHistories(t *testing.T) {
	playSeeds(t, plot{kind: queuesKind, nodes: 3, faults: 6, only: "single", tenant: true}, 2)
}

// backlogWorker takes one message after the other. It acknowledges the first few, and then hangs; without such a number it
// goes on for ever.
type backlogWorker struct {
	prefetch, first int
	takes           time.Duration
	fails           bool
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
	return map[string]backlogCase{
		"healthy":   {workers: team{quick}, fed: true, says: `^$`},
		"abandoned": {first: 5, note: "queues_growing", says: `no consumer; it has 5 messages ready, and its oldest is 4 minutes old`},
		"stuck": {workers: team{quick, hung, quick}, fed: true, note: "consumers_stuck",
			says: `^Consumer 'worker-2' has held 10 messages for 4 minutes, while the others take 4\d ms\.$`},
		"stuck alone": {workers: team{{prefetch: 1, first: 3, takes: time.Second}}, first: 9, note: "consumers_stuck",
			says: `'worker-1' has held 1 message for 4 minutes, while a message used to take 1 s`},
		"never began": {workers: team{hung, hung}, fed: true, note: "consumers_stuck", says: `has finished none, while \d+ more came .*; 2 consumers`},
		"busy": {workers: team{slow, slow}, fed: true, note: "queues_growing",
			says: `^All 2 consumers are busy, and a message takes 4 s: the queue has grown by \d+ in`},
		"no prefetch":                {workers: team{{takes: 2 * time.Second}}, fed: true, note: "queues_growing", says: `has grown by .* 13\d are unacknowledged`},
		"a batch without a prefetch": {workers: team{{takes: 3 * time.Second}}, first: 200, says: `will be gone in about 5 minutes`},
		"poisoned":                   {workers: team{failing}, fed: true, note: "messages_returning", says: `keep coming back: .* returned them \d\d times, and finished 0`},
		"paused":                     {workers: team{quick}, first: 3, note: "queues_paused", says: `has paused the queue, .* 3 messages ready`},
		"shrinking":                  {workers: team{{prefetch: 1, takes: time.Second}}, first: 600, says: `will be gone in about 5 minutes`},
		"long tasks":                 {workers: team{long, long}, first: 20, says: `busy, and a message takes 100 s|will be gone`},
		"first task":                 {workers: team{hung}, first: 20, says: `it is stuck or has a long task`},
		"delay": {args: rabbit.Table{"x-message-ttl": 100_000, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "parked"},
			fed: true, says: `delays messages until they expire`},
		"parked":   {says: `Dead letters are parked`},
		"stream":   {args: rabbit.Table{"x-queue-type": "stream"}, workers: team{hung}, fed: true, says: `A stream keeps`},
		"retrying": {args: rabbit.Table{"x-delayed-retry-type": "all", "x-delayed-retry-min": 5000}, workers: team{failing}, first: 3, says: `^$`},
	}
}

func (w backlogWorker) run(ctx context.Context, deliveries <-chan rabbit.Delivery) {
	for done := 0; w.first == 0 || done < w.first; done++ {
		select {
		case <-ctx.Done():
			return
		case d := <-deliveries:
			if sleep(ctx, w.takes) != nil || w.fails && d.Reject(true) != nil || !w.fails && d.Ack(false) != nil {
				return
			}
		}
	}
}

func (b backlogCase) start(ctx context.Context, t *testing.T, c *Cluster, queue string, running *sync.WaitGroup) {
	declareQueue(t, c.Nodes[0].channel(), queue, b.args)
	if queue == "paused" {
		insist(c.Nodes[0], admin.PauseQueue, admin.Named{VHost: "/", Name: queue})
	}
	for i, w := range b.workers {
		conn, err := c.Nodes[1].dialWith(rabbit.Table{"connection_name": fmt.Sprint("worker-", i+1)})
		must(c.t, err)
		ch, err := conn.Channel()
		must(c.t, err)
		must(c.t, ch.Qos(w.prefetch, 0, false))
		deliveries, err := ch.Consume(queue, fmt.Sprint(i), false, false, false, false, nil)
		must(c.t, err)
		running.Go(func() { defer conn.Close(); w.run(ctx, deliveries); <-ctx.Done() })
	}
	ch := c.Nodes[1].channel()
	running.Go(func() {
		for i := 0; i < b.first || b.fed && sleep(ctx, time.Second) == nil; i++ {
			_ = ch.Publish("", queue, false, false, rabbit.Publishing{Body: []byte("x")}) // the sentence would show it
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
			if b.start(ctx, t, c, queue, &running); b.note != "" {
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
			var ring struct{ Backlog admin.Backlog }
			n.requestJSON("GET", "queues/%2F/"+url.PathEscape(queue)+"/ring", "", &ring)
			if t.Log(queue, ": ", ring.Backlog.Text); !regexp.MustCompile(b.says).MatchString(ring.Backlog.Text) {
				t.Errorf("%q should say %s", queue, b.says)
			}
		}
		k := n.shownConsumers("stuck")
		if k[0].Rate+k[2].Rate != 1 || k[0].Age != 0 || k[1].Age < 265 || k[1] != (shownConsumer{"worker-2", "guest", 10, k[1].Age, false, 0}) {
			t.Errorf("the consumers are %+v", k)
		}
		if k = n.shownConsumers("stream"); k[0].Holds != 10 || k[0].Age < 265 {
			t.Errorf("the stream's reader is %+v", k)
		}
		c.Nodes[0].Kill()
		time.Sleep(70 * time.Second)
		if k = n.shownConsumers("stuck"); k[1].Holds != 10 || !k[1].AtLeast || n.backlogNotes()["stuck"] != "consumers_stuck" {
			t.Errorf("after a failover the consumers are %+v, and the notes %v", k, n.backlogNotes())
		}
	})
}
