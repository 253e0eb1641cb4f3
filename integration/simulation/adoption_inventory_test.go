package simulation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

// backlogs are what an old cluster holds beside its clients' queues. All of it must be in Warren in the end.
type backlogs struct {
	near, old *Cluster
	rng       *rand.Rand
	counts    map[string]int // by queue: it has the numbers below
	appended  []string       // the bodies that the stream has confirmed since
	chores    int
}

const (
	backlogStream = backlogPrefix + "stream"
	backlogCopy   = backlogPrefix + "copy" // a shovel fills it from the stream
	backlogShards = backlogPrefix + "shard"
)

func newBacklogs(near, old *Cluster, rng *rand.Rand) *backlogs {
	b := &backlogs{near: near, old: old, rng: rng, counts: map[string]int{}}
	t, n := near.t, old.Nodes[0]
	conn := n.Connect()
	defer conn.Close()
	ch, err := conn.Channel()
	must(t, err)
	must(t, ch.Confirm(false))
	letters := lettersTo(backlogPrefix + "plain")
	letters["x-message-ttl"] = 86_400_000
	for i, args := range []rabbit.Table{nil, {"x-max-length": 100_000}, letters, {"x-queue-type": "quorum", "x-delivery-limit": 1000}} {
		name := backlogPrefix + []string{"plain", "limited", "expiring", "counted"}[i]
		b.counts[name] = oneOf(rng, 3, 20, 20, 20, 1100) // a long queue is copied ahead
		declareQueue(t, ch, name, args)
		publishSized(t, ch, name, 0, b.counts[name], 8)
	}
	declareQueue(t, ch, backlogStream, rabbit.Table{"x-queue-type": "stream"})
	declareQueue(t, ch, backlogCopy, nil)
	publishSized(t, ch, backlogStream, 0, 20, 8)
	b.counts[backlogCopy] = 20
	must(t, ch.ExchangeDeclare("shards", "x-consistent-hash", true, false, false, false, nil))
	must(t, ch.ExchangeDeclare("later", "x-delayed-message", true, false, false, false, rabbit.Table{"x-delayed-type": "fanout"}))
	for i := range 2 {
		declareQueue(t, ch, fmt.Sprint(backlogShards, i), nil)
		must(t, ch.QueueBind(fmt.Sprint(backlogShards, i), "1", "shards", false, nil))
		must(t, ch.QueueBind(backlogCopy, "", "later", false, rabbit.Table{"number": int32(i)}))
	}
	n.putTransfer("shovel", "copy", fmt.Sprintf(`{"src-uri":"amqp://","src-queue":%q,"dest-uri":"amqp://","dest-queue":%q,
		"src-consumer-args":{"x-stream-offset":"first"}}`, backlogStream, backlogCopy))
	n.putTransfer("shovel", "follow", fmt.Sprintf(`{"src-uri":"amqp://","src-exchange":"amq.topic","src-exchange-key":"#",
		"dest-uri":"amqp://","dest-queue":%q}`, backlogCopy))
	must(t, order(n, admin.PutVHost, info.VHost{Name: "annex"}))
	must(t, order(n, admin.SetPermissions, info.Permission{User: "guest", VHost: "annex", Configure: ".*", Write: ".*", Read: ".*"}))
	return b
}

// risks are those that the backlogs have. None of them excuses a loss here: the limits are far away.
var risks = []string{"streams", "stream-shovels", "limits", "delayed", "links", "hash-order", "delivery-limit"}

func (b *backlogs) move(via *Node, back bool) error {
	return via.askToMove(admin.AdoptionChange{Back: back, Accept: risks})
}

// chore is something that an operator does between two moves. It may fail, since the faults go on.
func (b *backlogs) chore(home string) {
	near, old := oneOf(b.rng, b.near.Nodes...), oneOf(b.rng, b.old.Nodes...)
	b.chores++
	switch b.rng.IntN(5) {
	case 0:
		_ = near.Ask(func(ctx context.Context, a admin.Node) error {
			_, _ = admin.ListAdoptions.All(ctx, a, admin.AdoptionQuery{Census: true})
			_, _ = admin.FindUnadopted.Ask(ctx, a, admin.AdoptionChange{})
			_, err := admin.AdoptionAccount.Ask(ctx, a, admin.AdoptionQuery{VHost: "/"})
			return err
		})
	case 1:
		b.appendToStream(near)
	case 2: // Warren gets a limit that the old cluster lacks
		_ = order(near, admin.SetOperatorPolicy, info.Policy{
			VHost: "/", Name: "cap", Pattern: "^" + backlogPrefix + "(plain|expiring)", ApplyTo: "queues",
			Definition: oneOf[info.JSON](b.rng, `{"max-length":50000}`, `{"message-ttl":43200000}`, `{"max-length-bytes":9000000}`),
		})
	default:
		if home == info.HomeOld {
			b.changeOldCluster(near, old)
		}
	}
}

func (b *backlogs) appendToStream(through *Node) {
	conn, err := through.Dial()
	if err != nil {
		return
	}
	defer func() { _ = conn.CloseDeadline(time.Now().Add(2 * time.Second)) }()
	ch, err := conn.Channel()
	if err != nil || ch.Confirm(false) != nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	body := fmt.Sprint(1000+b.chores, " ")
	if d, err := ch.PublishWithDeferredConfirm("", backlogStream, false, false, rabbit.Publishing{Body: []byte(body)}); err == nil {
		if ok, _ := d.WaitContext(ctx); ok {
			b.appended = append(b.appended, body)
		}
	}
}

// changeOldCluster makes definitions there and removes them, and has Warren follow each time.
func (b *backlogs) changeOldCluster(near, old *Node) {
	name := fmt.Sprint("passing ", b.chores)
	follow := func() {
		_ = near.Ask(func(ctx context.Context, a admin.Node) error {
			_, err := admin.StartAdoption.Ask(ctx, a, b.near.adoptionOf(oneOf(b.rng, "", "/")))
			return err
		})
	}
	_ = old.importDefinitions(fmt.Sprintf(`{"users":[{"name":%[1]q,"password":"secret","tags":"monitoring"}],
		"permissions":[{"user":%[1]q,"vhost":"/","configure":"","write":".*","read":""}],
		"policies":[{"vhost":"/","name":%[1]q,"pattern":"^passing","apply-to":"exchanges","definition":{"alternate-exchange":"x"}}],
		"exchanges":[{"vhost":"/","name":%[1]q,"type":"fanout","durable":true,"auto_delete":true}],
		"queues":[{"vhost":"/","name":%[1]q,"durable":true}],
		"bindings":[{"vhost":"/","source":%[1]q,"destination":%[1]q,"destination_type":"queue","routing_key":""}]}`, name))
	follow()
	_ = order(old, admin.DeleteUser, admin.ObjectName{Name: name})
	_ = order(old, admin.ClearPolicy, admin.ObjectName{VHost: "/", Name: name})
	_, _ = answer(old, 10*time.Second, admin.DeleteQueue, admin.QueueDeletion{VHost: "/", Name: name})
	if b.rng.IntN(2) == 0 {
		_ = order(old, admin.DeleteVHost, admin.VHostDeletion{Name: "annex"})
	}
	follow()
}

// finish switches for the last time, ends the adoption, and looks for every message in Warren.
func (b *backlogs) finish() {
	c, n := b.near, b.near.Nodes[0]
	c.await(longestHold, "the adoption is finished", func() error {
		if home, err := n.settledHome(); err != nil {
			return err
		} else if err := b.move(n, false); err != nil || home != info.HomeWarren {
			return fmt.Errorf("the switch has not ended (%v)", err)
		}
		return n.Ask(func(ctx context.Context, a admin.Node) error {
			for range 20 {
				if account, err := admin.AdoptionAccount.Ask(ctx, a, admin.AdoptionQuery{VHost: "/"}); err != nil || account.Complete {
					break
				}
				time.Sleep(time.Second)
			}
			if _, err := admin.FindUnadopted.Ask(ctx, a, admin.AdoptionChange{}); err != nil {
				return err
			}
			return admin.FinishAdoption.Do(ctx, a, admin.AdoptionChange{VHost: "/", Accept: risks})
		})
	})
	b.counts[backlogStream] = b.counts[backlogCopy]
	c.await(longestHold, "Warren has all that the old cluster held", func() error {
		for queue, count := range b.counts {
			var want []string
			if queue == backlogStream || queue == backlogCopy {
				want = b.appended
			}
			if missing := lacks(n.peekAll("/", queue), count, want); len(missing) > 0 {
				return fmt.Errorf("%s lacks %d messages, such as %q", queue, len(missing), missing[0])
			}
		}
		return nil
	})
}

// lacks lists which of the numbers below count, and of some others, begin no message.
func lacks(messages []admin.PeekedMessage, count int, others []string) []string {
	there, want := map[string]bool{}, slices.Clone(others)
	for _, m := range messages {
		there[numberOf(m)] = true
	}
	for i := range count {
		want = append(want, fmt.Sprint(i, " "))
	}
	return slices.DeleteFunc(want, func(number string) bool { return there[number] })
}

// numberOf is the beginning of a body of publishSized, with its space.
func numberOf(m admin.PeekedMessage) string { return string(m.Body[:1+slices.Index(m.Body, ' ')]) }
