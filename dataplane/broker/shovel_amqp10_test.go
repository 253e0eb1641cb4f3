package broker

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	azure "github.com/Azure/go-amqp"
	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/message/amqp10wire"
	"warren/metadata/base/must"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// The ends of a shovel from the queue "from" to the queue "q".
const (
	from091 = `"src-uri":"amqp://","src-queue":"from",`
	from10  = `"src-protocol":"amqp10","src-uri":"amqp://guest:guest@a?hostname=vhost:/","src-address":"/queues/from",`
	to091   = `"dest-uri":"amqp://","dest-queue":"q"`
	to10    = `"dest-protocol":"amqp10","dest-uri":"amqp://guest:guest@a?sasl=plain","dest-address":"/queues/q"`
)

func (m *member) checkedShovel(settings string) *state.SetParameter {
	value, err := parameter.Check(parameter.ComponentShovel, "s", "{"+settings+"}")
	must.Succeed(m.t, err)
	return &state.SetParameter{Vhost: "/", Component: parameter.ComponentShovel, Name: "s", Value: value}
}

func TestShovel10KeepsTheBareMessage(t *testing.T) {
	head := amqp10wire.Append(amqp10wire.Append(nil, amqp10wire.KindProperties.With(uint64(7))), amqp10wire.KindApplicationProperties.Of(amqp10wire.Map{
		{Key: "z", Value: amqp10wire.Symbol("s")}, {Key: "a", Value: int64(1)}, {Key: "c", Value: amqp10wire.Raw("\x73\x00\x00\x00c")},
	}))
	data := amqp10wire.Append(nil, amqp10wire.KindData.Of(bytes.Repeat([]byte("0123456789"), 9000)))
	bare := [][]byte{slices.Concat(head, data, data), slices.Concat(head, amqp10wire.Append(nil, amqp10wire.KindValue.Of(nil))), head}
	for _, ends := range []string{from091 + to091, from091 + to10, from10 + to091, from10 + to10} {
		inCluster(t, 1, anonymousGuests, func(t *testing.T, n []*member) {
			n[0].client().declare("from", nil).declare("q", nil)
			n[0].do(n[0].checkedShovel(ends + `,"dest-add-forward-headers":true,"src-prefetch-count":2`))
			in, out, attach := n[0].frames(1), n[0].frames(1000), senderToQ()
			attach.Target.Address = "/queues/from"
			in.say(attach)
			out.say(receiverOfQ(), linkCredit(1000, 3))
			for i, m := range bare {
				in.transfer(amqp10wire.Transfer{DeliveryID: amqp10wire.Some(uint32(i)), More: true}, m[:len(m)/2])
				in.transfer(amqp10wire.Transfer{}, m[len(m)/2:])
				hear[*amqp10wire.Disposition](in)
				for out.payload = nil; hear[*amqp10wire.Transfer](out).More; {
				}
				if !bytes.HasSuffix(out.payload, m) {
					t.Errorf("%s: message %d arrives as %.600q", ends, i, out.payload)
				}
			}
		})
	}
}

func TestShovel10KeepsReplyTo(t *testing.T) {
	inCluster(t, 1, anonymousGuests, func(t *testing.T, n []*member) {
		c := n[0].client().declare("from", nil).declare("q", nil)
		must.Succeed(t, c.Publish("", "from", false, false, rabbit.Publishing{ReplyTo: "replies"}))
		n[0].do(n[0].checkedShovel(from091 + to10))
		out := n[0].frames(1000)
		out.say(receiverOfQ(), linkCredit(1000, 1))
		hear[*amqp10wire.Transfer](out)
		m, err := amqp10wire.ParseMessage(out.payload)
		must.Succeed(t, err)
		if m.Properties[amqp10wire.ReplyTo] != "replies" {
			t.Errorf("reply-to is %v", m.Properties[amqp10wire.ReplyTo])
		}
	})
}

func TestShovel10TakesOnlyItsCount(t *testing.T) {
	for _, mode := range []string{"on-confirm", "on-publish"} {
		inCluster(t, 1, "", func(t *testing.T, n []*member) {
			c := n[0].client().declare("q", nil).declare("from", rabbit.Table{"x-queue-type": "quorum", "x-delivery-limit": 0})
			c.publish("from", "1", "2", "3", "4")
			n[0].do(n[0].checkedShovel(from10 + to10 + `,"src-delete-after":5,"src-prefetch-count":2,"ack-mode":"` + mode + `"`))
			for second := range 120 { // beyond the idle timeout
				time.Sleep(time.Second)
				if n[0].shovelStatus().Reason != "" {
					t.Fatalf("after %d s: %s", second+1, n[0].shovelStatus().Reason)
				}
			}
			c.publish("from", "5", "6", "7")
			until(t, "the shovel is done", func() bool { return n[0].shovelRecord() == nil })
			c.empties("q", "1", "2", "3", "4", "5")
			c.empties("from", "6", "7")
		})
	}
}

func TestShovel10KeepsWhatIsNotAccepted(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		says := func(reason string) {
			until(t, reason, func() bool { return strings.Contains(n[0].shovelStatus().Reason, reason) })
		}
		c := n[0].client().declare("q", roomForOne)
		n[0].do(n[0].checkedShovel(from10 + strings.Replace(to10, "/queues/q", "/exchanges/amq.fanout", 1)))
		says("amqp:not-found")
		c.declare("from", nil).publish("from", "1", "2")
		says("cannot route") // released
		must.Succeed(t, c.QueueBind("q", "", "amq.fanout", false, nil))
		says("the destination refused it") // rejected
		stopAll(n...)
		startAll(n...)
		n[0].client().empties("q", "1", "2")
	})
}

func TestShovel10SetsSections(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		n[0].client().declare("q", nil).declare("from", nil).publish("from", "1")
		n[0].do(n[0].checkedShovel(from091 + to10 + `,"ack-mode":"no-ack","dest-add-forward-headers":true,
			"dest-add-timestamp-header":true,"dest-application-properties":{"k":"v"},"dest-message-annotations":{"x-k":"w"},
			"dest-properties":{"user_id":"guest","content_type":"a/b","reply_to_group_id":"g"}`))
		c := n[0].linkClient()
		m := c.gets(c.from("/queues/q", azure.ReceiverOptions{}), "1")
		got := fmt.Sprintln(string(m.Properties.UserID), *m.Properties.ContentType, *m.Properties.ReplyToGroupID,
			m.ApplicationProperties, m.Annotations["x-k"], m.Annotations["x-opt-shovel-name"],
			m.Annotations["x-opt-shovelled-timestamp"] != nil)
		if got != "guest a/b g map[k:v] w s true\n" {
			t.Errorf("got %s", got)
		}
	})
}
