package broker

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	azure "github.com/Azure/go-amqp"
	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/door/mqtt/packet"
	"warren/dataplane/message/amqp10wire"
	"warren/metadata/base/must"
	"warren/metadata/state"
)

var (
	manualCredit = azure.ReceiverOptions{Credit: -1}
	fromTheStart = azure.NewLinkFilter("rabbitmq:stream-offset-spec", 0, "first")
)

func TestAMQP10OutcomesOfAQuorumQueue(t *testing.T) {
	inCluster(t, 2, "", func(t *testing.T, n []*member) {
		n[0].client().declare("dead", nil).declare("q", rabbit.Table{
			"x-queue-type": "quorum", "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead",
		})
		c := n[1].linkClient()
		c.put(c.to("/queues/q"), "a", "b")
		r := c.from("/queues/q", manualCredit)
		again := func(want string) *azure.Message {
			t.Helper()
			must.Succeed(t, r.IssueCredit(1))
			m := c.gets(r, "a")
			if got := fmt.Sprint(m.Header.FirstAcquirer, m.Header.DeliveryCount, m.Annotations["x-opt-try"]); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
			return m
		}
		must.Succeed(t, r.ReleaseMessage(c.ctx(), again("true 0 <nil>")))
		must.Succeed(t, r.ModifyMessage(c.ctx(), again("false 0 <nil>"),
			&azure.ModifyMessageOptions{DeliveryFailed: true, Annotations: azure.Annotations{"x-opt-try": 7}}))
		again("false 1 7")
		must.Succeed(t, r.Close(c.ctx()))
		r = c.from("/queues/q", manualCredit)
		must.Succeed(t, r.ModifyMessage(c.ctx(), again("false 1 7"),
			&azure.ModifyMessageOptions{UndeliverableHere: true, Annotations: azure.Annotations{"x-opt-why": "bad", "x-opt-n": uint64(1)}}))
		dead := c.from("/queues/dead", azure.ReceiverOptions{})
		if m := c.gets(dead, "a"); m.Annotations["x-opt-why"] != "bad" || m.Annotations["x-opt-n"] != uint64(1) ||
			!strings.Contains(fmt.Sprint(m.Annotations["x-opt-deaths"]), "reason:rejected") {
			t.Errorf("the dead letter has %v", m.Annotations)
		}
		must.Succeed(t, dead.Close(c.ctx()))
		if h := fmt.Sprint(n[0].client().take("dead").Headers); strings.Contains(h, "amqp") || !strings.Contains(h, "x-opt-why:bad") {
			t.Errorf("a consumer of AMQP 0-9-1 sees %s", h)
		}
	})
}

func TestAMQP10Replies(t *testing.T) {
	inCluster(t, 2, "", func(t *testing.T, n []*member) {
		asker, server := n[0].linkClient(), n[1].linkClient()
		n[0].do(&state.AddVhost{Name: "other"},
			&state.SetPermission{Permission: state.Permission{User: "guest", Vhost: "other", Write: ".*"}})
		stranger, err := n[0].logIn("guest", "other")
		must.Succeed(t, err)
		direct := azure.ReceiverOptions{
			DynamicAddress: true, SourceCapabilities: []string{"rabbitmq:volatile-queue"},
			RequestedSenderSettleMode: azure.SenderSettleModeSettled.Ptr(),
		}
		for _, r := range []*azure.Receiver{
			asker.from("", direct), asker.from("", direct), asker.from("", azure.ReceiverOptions{DynamicAddress: true}),
		} {
			stranger.publish(strings.TrimPrefix(r.Address(), "/queues/"), "from another virtual host")
			server.put(server.to(r.Address()), r.Address())
			asker.gets(r, r.Address())
			must.Succeed(t, r.Close(asker.ctx()))
			_, err := server.NewSender(server.ctx(), r.Address(), nil)
			fails(t, err, "amqp:not-found")
		}
	})
}

func TestAMQP10Anonymous(t *testing.T) {
	for conf, admitted := range map[string]bool{
		"": false, "amqp1_0.default_user = none": false, "amqp1_0.default_user = nobody": false,
		"amqp1_0.default_user = guest": true, "anonymous_login_user = guest": true,
		"anonymous_login_user = guest\nanonymous_login_pass = wrong": false,
	} {
		inCluster(t, 1, conf, func(t *testing.T, n []*member) {
			for _, sasl := range []azure.SASLType{azure.SASLTypeAnonymous(), nil} {
				if _, err := n[0].tryLinks(&azure.ConnOptions{SASLType: sasl}); (err == nil) != admitted {
					t.Errorf("%q: %v", conf, err)
				}
			}
			if _, err := speakAMQP10(n[0], login{"guest", "", "/"}); err == nil {
				t.Errorf("%q: an empty password is taken", conf)
			}
		})
	}
}

func TestAMQP10ManagementLink(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		c := n[0].linkClient()
		requests, err := c.NewSender(c.ctx(), "/management", &azure.SenderOptions{Name: "pair"})
		must.Succeed(t, err)
		answers := c.from("/management", azure.ReceiverOptions{Name: "pair", Credit: 100})
		ask := func(status, method, path string, body any) any {
			t.Helper()
			p := &azure.MessageProperties{MessageID: path, Subject: &method, To: &path}
			must.Succeed(t, requests.Send(c.ctx(), &azure.Message{Properties: p, Value: body}, nil))
			m := c.gets(answers, "")
			if *m.Properties.Subject != status || m.Properties.CorrelationID != path {
				t.Fatalf("%s %s: %s, %v", method, path, *m.Properties.Subject, m.Value)
			}
			return m.Value
		}
		type object = map[string]any
		ask("201", "PUT", "/queues/a%2Fb", object{})
		ask("200", "PUT", "/queues/a%2Fb", object{})
		ask("409", "PUT", "/queues/a%2Fb", object{"durable": false})
		ask("400", "PUT", "/queues/a%2Fb", object{"colour": "red"})
		ask("403", "PUT", "/queues/amq.mine", object{})
		ask("204", "PUT", "/exchanges/x", object{})
		ask("204", "POST", "/bindings", object{"source": "x", "destination_queue": "a/b", "binding_key": "k;", "arguments": object{"n": 1}})
		s := c.to("/exchanges/x/k%3B")
		c.put(s, "routed")
		ask("204", "DELETE", ask("200", "GET", "/bindings?src=x&dstq=a%2Fb&key=k%3B", nil).([]any)[0].(object)["location"].(string), nil)
		receipt, err := s.SendWithReceipt(c.ctx(), durable("unroutable"), nil)
		must.Succeed(t, err)
		if state, err := receipt.Wait(c.ctx()); fmt.Sprint(state) != "StateReleased{}" {
			t.Errorf("the outcome is %v, %v", state, err)
		}
		must.Succeed(t, c.read("/queues/a%2Fb"))
		c.gets(c.receiver, "routed")
		if q := ask("200", "GET", "/queues/a%2Fb", nil).(object); q["consumer_count"] != uint32(1) || !slices.Contains(q["replicas"].([]string), "rabbit@a") {
			t.Errorf("the queue is %v", q)
		}
		ask("200", "DELETE", "/queues/a%2Fb", nil)
		fails(t, c.ended(), "amqp:resource-deleted")
		ask("404", "GET", "/queues/a%2Fb", nil)
	})
}

func TestAMQP10AndMQTTAnswerEachOther(t *testing.T) {
	withMQTT(t, 1, "", func(t *testing.T, n []*member) {
		c, d := n[0].linkClient(), n[0].device(hello{}).on("answers/me", 1)
		questions, question := c.from("/topic/ask", azure.ReceiverOptions{}), note("ask", "x", 1)
		question.Properties = packet.Properties{{ID: packet.ResponseTopic, Text: "answers/me"}, {ID: packet.CorrelationData, Text: "\x00\xff"}}
		d.put(question)
		answer := durable("y")
		answer.Properties = c.gets(questions, "x").Properties
		must.Succeed(t, c.to(*answer.Properties.ReplyTo).Send(c.ctx(), answer, nil))
		if got := d.gets("y")[0].Properties; !slices.Equal(got, question.Properties) {
			t.Errorf("the answer has %+v", got)
		}
	})
}

func TestAMQP10QueueThatIsDownIsNotDeleted(t *testing.T) {
	inCluster(t, 3, anonymousGuests, func(t *testing.T, n []*member) {
		n[0].client().declare("q", nil)
		in, out := n[1].frames(10), n[1].frames(10)
		in.say(receiverOfQ())
		out.say(senderToQ())
		hear[*amqp10wire.Attach](in)
		stopAll(n[0])
		fails(t, hear[*amqp10wire.Detach](in).Error, "amqp:illegal-state: queue 'q' is down")
		in.say(&amqp10wire.Detach{}, receiverOfQ())
		fails(t, hear[*amqp10wire.Detach](in).Error, "amqp:internal-error: home node")
		out.transfer(amqp10wire.Transfer{DeliveryID: amqp10wire.Some[uint32](0)}, amqp10wire.Append(nil, amqp10wire.KindValue.Of("x")))
		if d := hear[*amqp10wire.Disposition](out); d.State != amqp10wire.KindRejected {
			t.Errorf("the outcome is %v", d.State)
		}
		startAll(n[0])
		time.Sleep(5 * time.Second)
		n[0].client().publish("q", "back")
		in.say(&amqp10wire.Detach{}, receiverOfQ(), linkCredit(10, 1))
		hear[*amqp10wire.Transfer](in)
	})
}
