package broker

import (
	"slices"
	"strings"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/metadata/base/must"
	"warren/metadata/state"
)

// These tests hold what docs/reference/compatibility.md lists as different from RabbitMQ, which no comparison with RabbitMQ can do.

func (c *client) refused(queue, body string) {
	c.t.Helper()
	confirm := c.send(queue, body)
	next(c.t, confirm.Done())
	if confirm.Acked() {
		c.t.Fatalf("%s took %q", queue, body)
	}
}

func TestNewPolicyDropsNoMessages(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		c := n[0].client().declare("limited", nil).declare("brief", nil)
		c.publish("limited", "1", "2", "3")
		c.publish("brief", "old")
		n[0].policy("^limited", `{"max-length":1,"overflow":"reject-publish"}`)
		n[0].policy("^brief", `{"message-ttl":0}`)
		time.Sleep(time.Second)
		c.refused("limited", "4")
		c.empties("limited", "1", "2", "3")
		c.publish("brief", "new")
		if q, err := c.QueueDeclarePassive("brief", true, false, false, false, nil); err != nil || q.Messages != 2 {
			t.Errorf("%d messages, want the new one behind the old one: %v", q.Messages, err)
		}
	})
}

func TestHeadersMatchByValue(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		c := n[0].client()
		for name, tc := range map[string]struct {
			bound, published any
			want             []string
		}{
			"number":    {int32(1), 1.0, []string{"m"}},
			"timestamp": {time.Unix(7, 0), time.Unix(7, 0), []string{"m"}},
			"empty":     {rabbit.Table{}, []any{}, nil},
		} {
			must.Succeed(t, c.declare(name, nil).QueueBind(name, "", "amq.headers", false, rabbit.Table{name: tc.bound}))
			must.Succeed(t, c.Publish("amq.headers", "", false, false, rabbit.Publishing{Body: []byte("m"), Headers: rabbit.Table{name: tc.published}}))
			c.empties(name, tc.want...)
		}
	})
}

func TestQueuesThatStayClassic(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		c := n[0].client().declare("undefined", rabbit.Table{"x-queue-type": "undefined"}).declare("undefined", nil)
		n[0].do(&state.PutVhost{Name: "/", DefaultQueueType: "quorum"})
		for _, name := range []string{"exclusive", "auto-delete"} {
			_, err := c.QueueDeclare(name, true, name == "auto-delete", name == "exclusive", false, nil)
			must.Succeed(t, err)
			if n[0].queue(name).Type != state.Classic {
				t.Errorf("an %s queue is of type %s", name, n[0].queue(name).Type)
			}
		}
	})
}

func TestQuorumQueuesHaveTheFeaturesOfClassicOnes(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		c := n[0].client().declare("dead", nil).declare("ranked", quorumArgs(rabbit.Table{"x-max-priority": 3})).declare("q", quorumArgs(rabbit.Table{
			"x-max-length": 2, "x-overflow": "reject-publish-dlx", "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead",
		}))
		c.publish("ranked", "usual")
		must.Succeed(t, c.Publish("", "ranked", false, false, rabbit.Publishing{Body: []byte("urgent"), Priority: 3}))
		c.empties("ranked", "urgent", "usual")

		c.publish("q", "1", "2")
		c.refused("q", "3")
		c.empties("dead", "3")

		must.Succeed(t, c.Qos(1, 0, true))
		deliveries, err := c.Consume("q", "only", false, true, false, false, nil)
		must.Succeed(t, err)
		next(t, deliveries)
		readsNothing(t, deliveries)
		_, err = n[0].client().Consume("q", "second", false, false, false, false, nil)
		fails(t, err, "in exclusive use")
	})
}

func TestConditionsOfADeletionHoldForAllTypes(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		for name, args := range map[string]rabbit.Table{"quorum": quorumArgs(nil), "stream": streamArgs(nil)} {
			c := n[0].client().declare(name, args)
			_, err := c.QueueDelete(name, true, true, false)
			must.Succeed(t, err)
			c.declare(name, args).publish(name, "m")
			_, err = n[0].client().QueueDelete(name, false, true, false)
			fails(t, err, "not empty")
			must.Succeed(t, c.Qos(1, 0, false))
			c.consume(name)
			_, err = n[0].client().QueueDelete(name, true, false, false)
			fails(t, err, "in use")
		}
	})
}

func TestStreamConsumerThatFellBehindGoesOnAtTheOldest(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		body := strings.Repeat("x", 100)
		c := n[0].client().declare("s", streamArgs(rabbit.Table{"x-max-length-bytes": 3 * (len(body) + 32)}))
		deliveries := n[0].readStream(1, nil)
		c.publish("s", body)
		held := next(t, deliveries)
		c.publish("s", slices.Repeat([]string{body}, 9)...)
		time.Sleep(5 * time.Second)
		must.Succeed(t, held.Ack(false))
		reads(t, deliveries, "7:"+body, "8:"+body, "9:"+body)
	})
}

func TestWhatClientsAreToldOfTheServer(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		told := n[0].client().conn.Properties
		if capabilities, _ := told["capabilities"].(rabbit.Table); capabilities["warren.resends"] != true ||
			told["product"] != "RabbitMQ" || told["version"] != "3.13.7" {
			t.Errorf("the server's properties are %v", told)
		}
	})
}

func TestPassiveDeclareCountsThePublishesOfItsChannel(t *testing.T) {
	inCluster(t, 2, "", func(t *testing.T, n []*member) {
		n[0].client().declare("ha", nil)
		c := n[1].client()
		for _, body := range numbered(100) {
			c.send("ha", body)
		}
		if q, err := c.QueueDeclarePassive("ha", true, false, false, false, nil); err != nil || q.Messages != 100 {
			t.Errorf("%d of 100 messages are counted: %v", q.Messages, err)
		}
	})
}
