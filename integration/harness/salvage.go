package harness

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
)

// AsideSet is a set of messages as `salvage` lists it.
type AsideSet struct {
	Set, VHost, Queue, Reason, Path string
	Messages, Published             int
	Bytes                           int `json:"message_bytes"`
}

func AsideSets(t *testing.T, c *cluster.Cluster, i int) (sets []AsideSet) {
	t.Helper()
	r := c.Tool("rabbitmqctl", i, "-q", "salvage", "--formatter", "json")
	if err := json.Unmarshal([]byte(r.Stdout), &sets); err != nil || r.Code != 0 {
		t.Fatalf("salvage: %v, %+v", err, r)
	}
	return sets
}

// AsideOf is the one set of a queue whose name is known ("": not known).
func AsideOf(t *testing.T, c *cluster.Cluster, i int, queue string) (found AsideSet) {
	t.Helper()
	for _, set := range AsideSets(t, c, i) {
		if set.Queue == queue {
			found = set
		}
	}
	return found
}

// Salvage: publishTo has filled a queue, which was deleted in the absence of node i. The messages of that node's copy are listed there with
// number and reason. They can be published again, in order, once, with a header that says so: to a queue, or through an
// exchange. An obstacle is reported and changes nothing; the set is removed only when everything is confirmed.
func Salvage(t *testing.T, c *cluster.Cluster, i int, queue string) {
	t.Helper()
	var first AsideSet
	cluster.Eventually(t, Hang, "what the copy of "+queue+" held is set aside", func() bool {
		first = AsideOf(t, c, i, "")
		return first.Set != ""
	})
	if first.Messages != TableMessages || !strings.Contains(first.Reason, "does not exist") || first.Bytes < 6*TableMessages {
		t.Fatalf("set: %+v", first)
	}
	set := first.Set
	refused := func(want string, args ...string) {
		t.Helper()
		r := c.Tool("rabbitmqctl", i, append([]string{"-q", "salvage"}, args...)...)
		if r.Code != 69 || !strings.Contains(r.Stderr, want) {
			t.Errorf("salvage %v: %+v, want %q", args, r, want)
		}
	}
	refused("nothing is quarantined as 'nosuch' on this node", "nosuch")
	refused("no queue 'nosuch' in vhost '/'", set, "--to-queue", "nosuch")
	refused("name a queue or an exchange", set)
	refused("no exchange 'nosuch' in vhost '/'", set, "--exchange", "nosuch")
	refused("no queue is bound for routing key 'nobody'", set, "--exchange", "amq.direct", "--routing-key", "nobody")
	c.Ctl(i, "set_policy", "full", "^full$", `{"max-length":5,"overflow":"reject-publish"}`)
	DeclareQueue(t, c, 2, "full")
	DeclareQueue(t, c, 2, "other")
	refused("5 of 20 messages are published", set, "--to-queue", "full")
	if n := AsideOf(t, c, i, "").Published; n != 5 {
		t.Errorf("%d messages count as published", n)
	}
	again := c.Ctl(i, "-q", "salvage", set, "--to-queue", "other", "--keep")
	if want := "15 messages are published to queue 'other' in vhost '/' and confirmed; 5 were published earlier. The set is kept\n"; again != want {
		t.Errorf("salvage said %q, want %q", again, want)
	}
	wantSalvaged(t, c, "full", set, queue, 1, 5)
	wantSalvaged(t, c, "other", set, queue, 6, TableMessages)
	conn, ch := DialChannel(t, c, 2)
	defer conn.Close()
	if err := ch.QueueBind("other", "there", "amq.direct", false, nil); err != nil {
		t.Fatal(err)
	}
	c.Ctl(i, "salvage", set, "--restart", "--exchange", "amq.direct", "--routing-key", "there", "--keep")
	wantSalvaged(t, c, "other", set, queue, 1, TableMessages)
	DeclareWith(t, ch, "narrow", amqp.Table{"x-max-length": 7})
	DeclareWith(t, ch, "passing", amqp.Table{"x-message-ttl": 0, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "narrow"})
	refused("fill queue 'narrow': 7 of the 20", set, "--restart", "--to-queue", "passing")
	Holds(t, c, "narrow", 7)
	wantSalvaged(t, c, "narrow", set, queue, 1, 7)
	if err := ch.QueueBind("full", "there", "amq.direct", false, nil); err != nil {
		t.Fatal(err)
	}
	refused("5 of 20 messages are published", set, "--restart", "--exchange", "amq.direct", "--routing-key", "there")
	wantSalvaged(t, c, "other", set, queue, 1, 5)
	c.Ctl(i, "salvage", set, "--restart", "--to-queue", "other")
	wantSalvaged(t, c, "other", set, queue, 1, TableMessages)
	if _, err := os.Stat(first.Path); !errors.Is(err, os.ErrNotExist) || AsideOf(t, c, i, "").Set != "" {
		t.Errorf("what was published is still there: %v", err)
	}
}

// wantSalvaged takes all messages of a queue, which must be those that publishTo gave the numbers from first to last.
func wantSalvaged(t *testing.T, c *cluster.Cluster, queue, set, source string, first, last int) {
	t.Helper()
	conn, ch := DialChannel(t, c, 3)
	defer conn.Close()
	var got, want []string
	for {
		d, ok, err := ch.Get(queue, true)
		if err != nil {
			t.Fatal(err)
		}
		if !ok {
			break
		}
		got = append(got, string(d.Body))
		from, _ := d.Headers["x-salvaged"].(amqp.Table)
		if from["set"] != set || from["position"] != int64(first+len(got)-1) || d.DeliveryMode != amqp.Persistent {
			t.Errorf("%s: message %d says %v", queue, len(got), d.Headers)
		}
	}
	for n := first; n <= last; n++ {
		want = append(want, fmt.Sprintf("%s:%d", source, n))
	}
	if !slices.Equal(got, want) {
		t.Errorf("%s holds %v, want %v", queue, got, want)
	}
}
