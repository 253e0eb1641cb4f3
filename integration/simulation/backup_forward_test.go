package simulation

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/ctl/backup"
	"warren/dataplane/broker/config"
	snap "warren/dataplane/mirror/snapshot"
	"warren/metadata/state"
)

// Messages that move on by themselves, while a restore meets obstacles, crashes and operators.

const fanoutShovel = `{"src-uri":"amqp://","src-queue":"source","dest-uri":"amqp://","dest-exchange":"amq.fanout"}`

// forwarders give a cluster a way to the queue "target" by amq.fanout, and three transient messages that are on it.
var forwarders = map[string]func(*testing.T, *Node, *rabbit.Channel){
	"delayed": func(t *testing.T, _ *Node, ch *rabbit.Channel) {
		args := rabbit.Table{"x-delayed-type": "fanout"}
		must(t, ch.ExchangeDeclare("later", "x-delayed-message", true, false, false, false, args))
		must(t, ch.ExchangeBind("amq.fanout", "", "later", false, nil))
		sendTransient(t, ch, "later", "", rabbit.Table{"x-delay": 20_000})
	},
	"expired": func(t *testing.T, _ *Node, ch *rabbit.Channel) {
		declareQueue(t, ch, "source", rabbit.Table{"x-dead-letter-exchange": "amq.fanout", "x-message-ttl": 20_000})
		sendTransient(t, ch, "", "source", nil)
	},
	"shovelled": func(t *testing.T, n *Node, ch *rabbit.Channel) {
		declareQueue(t, ch, "source", nil)
		sendTransient(t, ch, "", "source", nil)
	},
}

func sendTransient(t *testing.T, ch *rabbit.Channel, exchange, key string, headers rabbit.Table) {
	for i := range 3 {
		d, err := ch.PublishWithDeferredConfirm(exchange, key, false, false, rabbit.Publishing{Headers: headers, Body: fmt.Append(nil, i)})
		must(t, err)
		if !d.Wait() {
			t.Fatalf("message %d was nacked", i)
		}
	}
}

// backUpForwarder returns a tool at a new cluster, with a backup whose messages are due. "target" has none of its own.
func backUpForwarder(t *testing.T, kind string, settings ...func(*config.Config)) tool {
	c := serving(t, 1, 1)
	n, ch := c.Nodes[0], c.Nodes[0].channel()
	declareQueue(t, ch, "target", nil)
	must(t, ch.QueueBind("target", "", "amq.fanout", false, nil))
	forwarders[kind](t, n, ch)
	b := tool{node: n, dir: t.TempDir()}
	if kind == "shovelled" { // after the cut, so that the messages are still in the source
		b.before = func(request string, _ any) {
			if request == string(admin.ExportDefinitions) {
				n.putTransfer("shovel", "s", fanoutShovel)
			}
		}
	}
	if created := b.create(); created.Messages() != 3 {
		t.Fatalf("the backup has %d messages", created.Messages())
	}
	c.close()
	time.Sleep(time.Minute)
	return tool{node: serving(t, 2, 1, settings...).Nodes[0], dir: b.dir}
}

func forEachForwarder(t *testing.T, test func(t *testing.T, kind string)) {
	for kind := range forwarders {
		t.Run(kind, func(t *testing.T) { inBubble(t, func(t *testing.T) { test(t, kind) }) })
	}
}

// finish repeats the restore, after which the target must have each message once.
func (b tool) finish(kind string) {
	t := b.node.c.t
	t.Helper()
	r := b.restore(backup.RestoreOptions{})
	if q := r.Queues[0]; kind != "shovelled" && q.PassedOn != 3 || q.Dropped+q.Waiting+q.Unaccounted() > 0 {
		t.Errorf("the account is %+v", q)
	}
	t.Logf("the restore notes %q", r.Notes)
	time.Sleep(5 * time.Second)
	b.node.holdsNumbers("target", 0, 3)
}

// obstacles keep "target" from being restored, and return their cures.
var obstacles = map[string]func(*testing.T, *Node) (cure func()){
	"max-queues": func(t *testing.T, n *Node) func() {
		must(t, order(n, admin.SetVHostLimits, admin.Limits{Owner: "/", Definition: `{"max-queues":1}`}))
		return func() {
			must(t, order(n, admin.SetVHostLimits, admin.Limits{Owner: "/", Definition: `{"max-queues":9}`}))
		}
	},
	"transient": occupying(false, false, nil),
	"exclusive": occupying(true, true, nil),
	"stream":    occupying(true, false, rabbit.Table{"x-queue-type": "stream"}),
}

func occupying(durable, exclusive bool, args rabbit.Table) func(*testing.T, *Node) func() {
	return func(t *testing.T, n *Node) func() {
		ch := n.channel()
		_, err := ch.QueueDeclare("target", durable, false, exclusive, false, args)
		must(t, err)
		return func() {
			if exclusive && slices.ContainsFunc(n.metadataNow().Bindings("/"), leadsToTarget) {
				t.Error("the restore has bound a client's exclusive queue")
			}
			_, err := ch.QueueDelete("target", false, false, false)
			must(t, err)
		}
	}
}

func leadsToTarget(b *state.Binding) bool { return b.Destination == "target" }

// stopAt runs a restore, and ends it before the first step of a kind.
func (b tool) stopAt(step snap.Step) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	b.before = nth(1, stepIs(step), func(snap.RestoreRequest) { cancel() })
	if _, err := b.tryRestore(ctx, backup.RestoreOptions{}); err == nil {
		b.node.c.t.Fatal("the restore was not interrupted")
	}
	time.Sleep(5 * time.Second)
}

// stopBeforeTheEnd runs a restore, and ends it when the messages have moved on.
func (b tool) stopBeforeTheEnd() {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	b.before = func(_ string, args any) {
		if concludes(args) {
			cancel()
		}
	}
	if _, err := b.tryRestore(ctx, backup.RestoreOptions{}); err == nil {
		b.node.c.t.Fatal("the restore was not interrupted")
	}
	time.Sleep(time.Second)
}

// loseTargetsOwn has a target lose its own restored messages 0 to 2 after it has got the letters 10 to 12.
func loseTargetsOwn(t *testing.T, lose func(*Node, string), holds ...int) {
	inBubble(t, func(t *testing.T) {
		c := serving(t, 1, 1)
		b := tool{node: c.Nodes[0], dir: t.TempDir()}
		declareQueue(t, b.node.channel(), "target", nil)
		sendTransient(t, b.node.channel(), "", "target", nil)
		args := lettersTo("target")
		args["x-message-ttl"] = 20_000
		declareQueue(t, b.node.channel(), "source", args)
		publish(t, b.node.channel(), "source", 10, 13)
		b.create()
		c.close()
		time.Sleep(time.Minute)

		b.node = serving(t, 2, 1).Nodes[0]
		b.stopBeforeTheEnd()
		lose(b.node, "target")
		b.restore(backup.RestoreOptions{})
		b.node.holdsNumbers("target", holds...)
	})
}

func TestLettersThatReachNoQueueAreNoSuccess(t *testing.T) {
	for name, o := range map[string]backup.RestoreOptions{
		"one queue": {Selection: backup.Selection{Queue: "source"}}, "anyway": {ForwardAnyway: true},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				b := backUpForwarder(t, "expired")
				obstacles["max-queues"](t, b.node)
				r, err := b.tryRestore(t.Context(), o)
				must(t, err)
				if r.Queues[0].Unrouted != 3 || len(r.Failures) > 0 {
					t.Errorf("the account is %+v, with the failures %q", r.Queues, r.Failures)
				}
				says(t, r.Losses, "3 due or dead messages of queue \"source\" in vhost \"/\" have reached no queue")
			})
		})
	}
}
