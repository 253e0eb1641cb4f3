package broker

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/door/mqtt/packet"
	"warren/metadata/base/must"
	"warren/metadata/state"
)

func (m *member) queueNames() (names []string) {
	m.View(func(s *state.State) {
		for _, q := range s.Queues() {
			names = append(names, q.Name)
		}
	})
	return names
}

func TestMQTTVersionsAndQoS(t *testing.T) {
	withMQTT(t, 2, "", func(t *testing.T, n []*member) {
		versions := []packet.Version{packet.V31, packet.V311, packet.V5}
		readers := map[*device]byte{}
		for _, v := range versions {
			for qos := range byte(3) {
				h := hello{id: fmt.Sprint(v, qos), version: v, web: qos == 1, resume: v == packet.V311}
				readers[n[1].device(h).on("a/+", qos)] = qos
			}
		}
		for _, v := range versions {
			writer := n[0].device(hello{id: "writer", version: v, resume: v == packet.V311})
			for sent := range byte(3) {
				writer.put(note("a/b", "x", sent))
				for reader, wanted := range readers {
					if m := reader.gets("x")[0]; m.Topic != "a/b" || m.QoS != min(sent, wanted) || m.Retain || m.Dup {
						t.Fatalf("version %d sent QoS %d, and a subscriber with %d got %+v", v, sent, wanted, m)
					}
				}
			}
		}
	})
}

func TestMQTTFilters(t *testing.T) {
	topics := []string{"w", "w/a", "w/a/b", "w//b", "/w", "$w/a"}
	filters := map[string][]string{
		"w/#": topics[:4], "w/+": {"w/a"}, "w/+/b": topics[2:4], "+/w": {"/w"}, "w/a": {"w/a"}, "#": topics[:5], "$w/#": {"$w/a"},
	}
	withMQTT(t, 1, "", func(t *testing.T, n []*member) {
		for qos := range byte(2) {
			live := map[string]*device{}
			for filter := range filters {
				live[filter] = n[0].device(hello{}).on(filter, qos)
			}
			writer := n[0].device(hello{})
			for _, topic := range topics {
				writer.put(retained(topic, topic, 1))
			}
			for filter, want := range filters {
				live[filter].gets(want...)
				got := bodiesOf(n[0].device(hello{}).on(filter, qos).rest())
				slices.Sort(got)
				if !slices.Equal(got, slices.Sorted(slices.Values(want))) {
					t.Errorf("%s has the retained messages %q", filter, got)
				}
			}
			for _, topic := range topics {
				writer.put(retained(topic, "", 1))
			}
		}
	})
}

func TestMQTTSubscriptionsChangeAndLeaveNothing(t *testing.T) {
	withMQTT(t, 1, "", func(t *testing.T, n []*member) {
		d := n[0].device(hello{id: "d"}).on("a", 0).on("b", 1).on("a/#", 0)
		d.put(note("a", "once", 1)).gets("once")
		for _, qos := range []byte{1, 2, 0} {
			if m := d.on("b", qos).put(note("b", "x", 2)).gets("x")[0]; m.QoS != qos {
				t.Errorf("the subscription with QoS %d gives %d", qos, m.QoS)
			}
		}
		if d.off("b") != packet.Success || d.off("b") != packet.NoSubscription {
			t.Error("UNSUBACK has the wrong reasons")
		}
		time.Sleep(time.Second)
		if answer := d.must(note("b", "nobody", 1), packet.PubAck); answer.Reason != packet.NoSubscribers {
			t.Errorf("the PUBACK has 0x%02X", answer.Reason)
		}
		d.gets()
		d.Close()
		until(t, "the queues are gone", func() bool { return len(n[0].queueNames()) == 0 })
	})
}

func TestMQTTMessageLetsASubscriptionUnderWayGoFirst(t *testing.T) {
	withMQTT(t, 3, "", func(t *testing.T, n []*member) {
		reader, writer := n[0].device(hello{}), n[0].device(hello{})
		heal := n[2].cutOff() // a declaration waits for it
		must.Succeed(t, reader.Send(&packet.Packet{Type: packet.Subscribe, Filters: []packet.Filter{{Text: "a", QoS: 1}}}))
		time.Sleep(10 * time.Millisecond)
		began := time.Now()
		writer.put(note("b", "", 1))
		if time.Since(began) > 0 {
			t.Error("a message waits for a subscription that it does not match")
		}
		writer.put(note("a", "", 1), note("a", "", 1))
		if waited := time.Since(began); waited != 100*time.Millisecond {
			t.Errorf("two messages have waited for %v", waited)
		}
		heal()
	})
}

func TestMQTTSubscriptionOptionsOutlastTheConnection(t *testing.T) {
	withMQTT(t, 1, "", func(t *testing.T, n []*member) {
		d := n[0].device(lasting("d"))
		must.Succeed(t, d.trySubscribe(packet.Filter{Text: "own", QoS: 1, NoLocal: true}))
		must.Succeed(t, d.trySubscribe(packet.Filter{Text: "f", QoS: 2, RetainAsPublished: true}, packet.Property{ID: packet.SubscriptionID, Number: 7}))
		must.Succeed(t, d.trySubscribe(packet.Filter{Text: "f/#", QoS: 1}, packet.Property{ID: packet.SubscriptionID, Number: 300}))
		d.leave()
		d = n[0].device(lasting("d")).isPresent(true)
		n[0].device(hello{}).put(note("own", "another's", 1))
		m := d.put(note("own", "mine", 2), retained("f", "flag", 2)).gets("another's", "flag")[1]
		ids := packet.Properties{{ID: packet.SubscriptionID, Number: 7}, {ID: packet.SubscriptionID, Number: 300}}
		if m.QoS != 2 || !m.Retain || !slices.Equal(m.Properties, ids) {
			t.Errorf("got %+v", m)
		}
		for _, step := range []struct{ handling, want byte }{{packet.RetainedNever, 0}, {packet.RetainedIfNew, 0}, {packet.RetainedAlways, 1}} {
			must.Succeed(t, d.trySubscribe(packet.Filter{Text: "+", RetainHandling: step.handling}))
			if got := len(d.rest()); got != int(step.want) {
				t.Errorf("retain handling %d gives %d messages", step.handling, got)
			}
		}
	})
}

func TestMQTTSessions(t *testing.T) {
	withMQTT(t, 3, "mqtt.max_session_expiry_interval_seconds = 600", func(t *testing.T, n []*member) {
		writer := n[2].device(hello{})
		first := n[0].device(lasting("d")).isPresent(false).on("a", 1)
		if granted := first.granted.Properties.Number(packet.SessionExpiry, 0); granted != 600 {
			t.Errorf("the session lasts %d s", granted)
		}
		writer.put(note("a", "unacknowledged", 1))
		first.peek("unacknowledged")
		second := n[1].device(lasting("d")).isPresent(true)
		refusedWith(t, first.ended(), packet.TakenOver)
		if m := second.gets("unacknowledged")[0]; !m.Dup {
			t.Error("a message comes again without DUP")
		}
		second.leave(packet.Property{ID: packet.SessionExpiry, Number: 30})
		time.Sleep(25 * time.Second)
		writer.put(note("a", "while away", 1))
		third := n[0].device(hello{id: "d", resume: true}).isPresent(true)
		third.gets("while away")
		third.leave()

		for _, ends := range []func(){func() { time.Sleep(time.Minute) }, func() { n[1].device(hello{id: "d"}).isPresent(false).leave() }} {
			n[0].device(hello{id: "d", resume: true, expiry: 50}).isPresent(false).on("a", 1).on("b", 0).leave()
			ends()
			if names := n[0].queueNames(); len(names) > 0 {
				t.Errorf("the session has left %q", names)
			}
		}
	})
}

func TestMQTTProperties(t *testing.T) {
	user := func(name, value string) packet.Property {
		return packet.Property{ID: packet.UserProperty, Text: name, Value: value}
	}
	plain := packet.Properties{
		{ID: packet.ContentType, Text: "text/plain"}, {ID: packet.ResponseTopic, Text: "answers/me"},
		{ID: packet.CorrelationData, Text: "7"}, user("k", "v"),
	}
	odd := packet.Properties{
		{ID: packet.PayloadFormat, Number: 1}, {ID: packet.ContentType, Text: "é"}, {ID: packet.ResponseTopic, Text: "a.b"},
		{ID: packet.CorrelationData, Text: "\x00\xff"}, user("b", "1"), user("a", "2"), user("b", "3"), user("CC", "4"), user("x-mqtt", "5"),
	}
	withMQTT(t, 1, "", func(t *testing.T, n []*member) {
		other := n[0].client().declare("q", nil)
		must.Succeed(t, other.QueueBind("q", "#", "amq.topic", false, nil))
		d := n[0].device(hello{}).on("p/q", 1)
		for _, properties := range []packet.Properties{plain, odd} {
			sent := note("p/q", "x", 1)
			sent.Properties = properties
			if got := d.put(sent).gets("x")[0].Properties; !slices.Equal(got, properties) {
				t.Errorf("got %+v, want %+v", got, properties)
			}
		}
		m := other.take("q")
		if fmt.Sprint(m.RoutingKey, m.DeliveryMode, m.ContentType, m.CorrelationId, m.Headers) != "p.q2text/plain7map[k:v x-reply-to-topic:answers.me]" {
			t.Errorf("AMQP gets %+v", m)
		}
		must.Succeed(t, other.Publish("amq.topic", "p.q", false, false, rabbit.Publishing{
			Body: []byte("y"), ContentType: "text/plain", CorrelationId: "7", Expiration: "60000",
			Headers: rabbit.Table{
				"k": "v", "n": 5, "list": []any{1}, "trace": "two\nlines", "x-reply-to-topic": "answers.me", "x-mqtt": []byte{1, 0, 200},
			},
		}))
		want := append(slices.Clone(plain), user("n", "5"), packet.Property{ID: packet.MessageExpiry, Number: 60})
		if got := d.gets("y")[0]; got.QoS != 0 || !slices.Equal(got.Properties, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	})
}

func TestMQTTMakesTopicsOfKeysThatAreNone(t *testing.T) {
	withMQTT(t, 1, "", func(t *testing.T, n []*member) {
		d, other := n[0].device(hello{}).on("#", 1), n[0].client()
		for _, key := range []string{"", "s.#", "s.a+b", "s.\n", "s.t"} {
			must.Succeed(t, other.Publish("amq.topic", key, false, false, rabbit.Publishing{Body: []byte(key)}))
		}
		for i, m := range d.gets("s.#", "s.a+b", "s.\n", "s.t") {
			if want := []string{"s/\uFFFD", "s/a\uFFFDb", "s/\uFFFD", "s/t"}[i]; m.Topic != want {
				t.Errorf("the topic is %q, want %q", m.Topic, want)
			}
		}
	})
}

func TestMQTTDeliversWhatIsSentToAQueueWhoseNameIsNoTopic(t *testing.T) {
	withMQTT(t, 1, "", func(t *testing.T, n []*member) {
		d, link := n[0].device(hello{id: "a+b"}).on("s/#", 1), n[0].client()
		for topic, headers := range map[string]rabbit.Table{"s/t": {"x-original-routing-key": "s.t"}, "mqtt-subscription-a_bqos1": nil} {
			must.Succeed(t, link.Publish("", "mqtt-subscription-a+bqos1", false, false, rabbit.Publishing{Headers: headers, Body: []byte("m")}))
			if got := d.gets("m")[0].Topic; got != topic {
				t.Errorf("the topic is %q, want %q", got, topic)
			}
		}
	})
}

func TestMQTTKeepsToTheClientsLimits(t *testing.T) {
	withMQTT(t, 1, "", func(t *testing.T, n []*member) {
		d := n[0].device(hello{more: packet.Properties{
			{ID: packet.ReceiveMaximum, Number: 2}, {ID: packet.MaximumPacketSize, Number: 64}, {ID: packet.TopicAliasMaximum, Number: 1},
		}}).on("aa", 1).on("bb", 2)
		aliased := func(topic, body string) *packet.Packet {
			p := note(topic, body, 1)
			p.Properties = packet.Properties{{ID: packet.TopicAlias, Number: 16}}
			return p
		}
		n[0].device(hello{}).put(note("bb", strings.Repeat("x", 64), 2), aliased("aa", "1"), aliased("", "2"), note("bb", "3", 1))
		first, second := d.peek("1"), d.peek("2")
		if first.Topic != "aa" || second.Topic != "" || second.Properties.Number(packet.TopicAlias, 0) != 1 {
			t.Errorf("got %+v and %+v", first, second)
		}
		d.gets()
		must.Succeed(t, d.Acknowledge(t.Context(), first))
		if m := d.gets("3")[0]; m.Topic != "bb" || len(m.Properties) > 0 {
			t.Errorf("got %+v", m)
		}
	})
}

func TestMQTTRetainedMessages(t *testing.T) {
	withMQTT(t, 1, "warren.mqtt_retained_limit = 600", func(t *testing.T, n []*member) {
		n[0].policy(".", `{"max-length":1,"message-ttl":1000,"expires":1000}`) // it must not hold for the table
		writer := n[0].device(hello{})
		brief := retained("r/brief", "brief", 1)
		brief.Properties = packet.Properties{{ID: packet.MessageExpiry, Number: 30}}
		writer.put(brief)
		for i := range 599 {
			writer.put(retained(fmt.Sprintf("r/%03d", i), "old", byte(i%3)), retained(fmt.Sprintf("r/%03d", i), "new", byte(i%3)))
		}
		refusedWith(t, writer.tryPut(retained("r/more", "x", 1)), packet.BrokerError)
		time.Sleep(30 * time.Second)
		writer.put(retained("r/598", "", 1), retained("r/598", "new", 1), retained("r/more", "new", 1))
		for i, m := range n[0].device(lasting("d")).on("r/+", 2).gets(slices.Repeat([]string{"new"}, 600)...)[:598] {
			if !m.Retain || m.QoS != byte(i%3) {
				t.Fatalf("message %d is %+v", i, m)
			}
		}
		if deleted, err := n[0].Devices().DeleteRetained(t.Context(), "/", "r.*"); deleted != 600 || err != nil {
			t.Errorf("%d are deleted: %v", deleted, err)
		}
		n[0].device(hello{}).on("#", 0).gets()
		_, _, err := n[0].client().Get(state.RetainedTable, true)
		fails(t, err, "it is the broker's own")
	})
}

func TestMQTTWills(t *testing.T) {
	withMQTT(t, 2, "", func(t *testing.T, n []*member) {
		watcher := n[1].device(hello{}).on("will/#", 2)
		with := func(h hello, delay uint32) hello {
			h.will = retained("will/"+h.id, h.id, 2)
			h.will.Properties = packet.Properties{{ID: packet.WillDelay, Number: delay}}
			return h
		}
		n[0].device(with(hello{id: "polite"}, 0)).leave()
		n[0].device(with(hello{id: "abrupt"}, 60)).Close() // its session ends, and so does the delay
		watcher.gets("abrupt")
		n[0].device(hello{}).on("will/+", 1).gets("abrupt")

		silent := n[0].device(with(hello{id: "silent", keepAlive: 10}, 0))
		refusedWith(t, silent.ended(), packet.KeepAliveTimeout)
		watcher.gets("silent")

		n[0].device(with(hello{id: "twice"}, 0))
		n[1].device(hello{id: "twice"}).put(note("will/twice", "back", 1))
		watcher.gets("twice", "back")

		for _, id := range []string{"returns", "starts anew", "stays away"} {
			n[0].device(with(lasting(id), 20)).Close()
		}
		time.Sleep(15 * time.Second)
		watcher.gets()
		n[1].device(lasting("returns"))
		n[1].device(hello{id: "starts anew"})
		watcher.gets("starts anew")
		time.Sleep(5 * time.Second)
		watcher.gets("stays away")
	})
}

func TestMQTTGroupLastsAsLongAsADisconnectSays(t *testing.T) {
	withMQTT(t, 1, "", func(t *testing.T, n []*member) {
		const filter = "$share/g/a"
		long, short := n[0].device(hello{id: "long", expiry: 2}).on(filter, 1), n[0].device(hello{id: "short", expiry: 2}).on(filter, 1)
		long.leave(packet.Property{ID: packet.SessionExpiry, Number: 300})
		short.leave(packet.Property{ID: packet.SessionExpiry, Number: 20})
		n[0].device(hello{}).put(note("a", "while away", 1))
		time.Sleep(290 * time.Second)
		n[0].device(lasting("long")).isPresent(true).gets("while away")
	})
}

func TestMQTTSessionWithoutQueuesIsItsUsers(t *testing.T) {
	withMQTT(t, 1, "", func(t *testing.T, n []*member) {
		as := func(user string, h hello) hello {
			h.user, h.password = user, user
			return h
		}
		for _, user := range []string{"owner", "stranger"} {
			n[0].do(&state.PutUser{User: state.User{Name: user, PasswordHash: state.HashPassword([4]byte{}, user)}},
				&state.SetPermission{Permission: state.Permission{User: user, Vhost: "/", Write: "topic"}})
		}
		watcher, owner, held := n[0].device(hello{}).on("a", 2), n[0].device(as("owner", lasting("d"))), note("a", "held", 2)
		owner.must(held, packet.PubRec)
		owner.leave()
		for _, h := range []hello{lasting("d"), {id: "d"}} {
			_, err := n[0].tryDevice(as("stranger", h))
			refusedWith(t, err, packet.NotAuthorized)
		}
		watcher.gets()
		n[0].device(as("owner", lasting("d"))).isPresent(true).leave()
		n[0].device(lasting("d")).isPresent(true).must(&packet.Packet{Type: packet.PubRel, ID: held.ID}, packet.PubComp)
		watcher.gets("held")
	})
}

func TestMQTTUserPropertiesWithTheNamesOfTheBrokersHeaders(t *testing.T) {
	withMQTT(t, 1, "", func(t *testing.T, n []*member) {
		d := n[0].device(lasting("d")).on("a", 2)
		for _, name := range []string{"x-mqtt", "x-warren-row"} {
			sent := note("a", "x", 2)
			sent.Properties = packet.Properties{{ID: packet.UserProperty, Text: name, Value: "v"}}
			if got := d.put(sent).gets("x")[0].Properties; !slices.Equal(got, sent.Properties) {
				t.Errorf("got %+v, want %+v", got, sent.Properties)
			}
		}
	})
}

func TestMQTTRights(t *testing.T) {
	withMQTT(t, 1, "", func(t *testing.T, n []*member) {
		permit := func(read string) {
			n[0].do(&state.SetPermission{Permission: state.Permission{User: "app", Vhost: "/", Configure: "-d", Write: "-d|topic", Read: read}})
		}
		n[0].do(&state.PutUser{User: state.User{Name: "app", PasswordHash: state.HashPassword([4]byte{}, "app")}},
			&state.SetTopicPermission{Permission: state.TopicPermission{
				User: "app", Vhost: "/", Exchange: "amq.topic", Write: `^{client_id}\.`, Read: `^{client_id}\.`,
			}})
		permit("-d|topic")
		as := func(h hello) hello {
			h.user, h.password = "app", "app"
			return h
		}
		watcher := n[0].device(hello{}).on("#", 1)
		n[0].device(as(hello{id: "d1", will: note("d2/x", "forged", 1)})).put(note("d1/x", "mine", 1)).Close()
		refusedWith(t, n[0].device(as(hello{id: "d1"})).tryPut(retained("d2/x", "forged", 2)), packet.NotAuthorized)
		refusedWith(t, n[0].device(as(hello{id: "d."})).tryPut(note("d2/x", "forged", 1)), packet.NotAuthorized)
		for _, filter := range []string{"d2/#", "#", "$share/d/d2/#"} {
			for qos := range byte(2) {
				refusedWith(t, n[0].device(as(lasting("d1"))).trySubscribe(packet.Filter{Text: filter, QoS: qos}), packet.NotAuthorized)
			}
		}
		watcher.gets("mine")
		n[0].do(&state.SetPermission{Permission: state.Permission{User: "app", Vhost: "/", Configure: ".*", Write: ".*", Read: ".*"}})
		for id, filter := range map[string]string{"*": "+/x", "d.*": "d/*/x", "d.|.*": "d2/x"} {
			refusedWith(t, n[0].device(as(hello{id: id})).trySubscribe(packet.Filter{Text: filter}), packet.NotAuthorized)
		}
		n[0].device(as(hello{id: "d*"})).on("d*/x", 0)
		permit("-d|topic")

		owner := n[0].device(lasting("owner")).on("a", 1)
		for _, h := range []hello{lasting("owner"), {id: "owner"}} {
			_, err := n[0].tryDevice(as(h))
			refusedWith(t, err, packet.NotAuthorized)
		}
		owner.put(note("a", "still there", 1)).gets("still there")

		listener := n[0].device(as(hello{id: "d1", will: note("d1/x", "will", 1)})).on("d1/#", 0)
		n[0].do(&state.ClearPermission{User: "app", Vhost: "/"})
		refusedWith(t, listener.ended(), packet.NotAuthorized)
		watcher.gets("still there")
	})
}

func TestMQTTReaderCannotShortenASession(t *testing.T) {
	withMQTT(t, 1, "", func(t *testing.T, n []*member) {
		n[0].do(&state.PutUser{User: state.User{Name: "reader", PasswordHash: state.HashPassword([4]byte{}, "reader")}},
			&state.SetPermission{Permission: state.Permission{User: "reader", Vhost: "/", Configure: "^$", Write: "^$", Read: ".*"}})
		n[0].device(lasting("owner")).on("a", 1).leave()
		n[0].device(hello{}).put(note("a", "waits", 1))
		for expiry := range uint32(2) {
			_, err := n[0].tryDevice(hello{id: "owner", resume: true, expiry: expiry, user: "reader", password: "reader"})
			refusedWith(t, err, packet.NotAuthorized)
			time.Sleep(time.Minute)
		}
		n[0].device(lasting("owner")).gets("waits")
	})
}

func TestMQTTReaderCannotEndTheHandshakesOfASession(t *testing.T) {
	for _, subscribed := range []bool{false, true} {
		withMQTT(t, 1, "", func(t *testing.T, n []*member) {
			n[0].do(&state.PutUser{User: state.User{Name: "reader", PasswordHash: state.HashPassword([4]byte{}, "reader")}},
				&state.SetPermission{Permission: state.Permission{User: "reader", Vhost: "/", Configure: "^$", Write: "^$", Read: ".*"}})
			watcher, owner, held := n[0].device(hello{}).on("a", 2), n[0].device(lasting("owner")), note("a", "held", 2)
			reader := lasting("owner")
			reader.user, reader.password = "reader", "reader"
			brief := reader
			brief.expiry = 0
			owner.must(held, packet.PubRec)
			if subscribed {
				owner.on("b", 1)
			}
			_, err := n[0].tryDevice(brief)
			refusedWith(t, err, packet.NotAuthorized)
			if subscribed {
				owner.must(&packet.Packet{Type: packet.PingReq}, packet.PingResp)
				end := &packet.Packet{Type: packet.Disconnect, Properties: packet.Properties{{ID: packet.SessionExpiry}}}
				must.Succeed(t, n[0].device(reader).Send(end))
			}
			time.Sleep(time.Second)
			watcher.gets()
			n[0].device(lasting("owner")).isPresent(true).must(&packet.Packet{Type: packet.PubRel, ID: held.ID}, packet.PubComp)
			watcher.gets("held")
		})
	}
}

func TestMQTTLogins(t *testing.T) {
	withMQTT(t, 1, "", func(t *testing.T, n []*member) {
		n[0].do(&state.AddVhost{Name: "a:b"}, &state.AddVhost{Name: "closed"},
			&state.SetPermission{Permission: state.Permission{User: "guest", Vhost: "a:b", Configure: ".*", Write: ".*", Read: ".*"}})
		for _, row := range []struct {
			hello
			v5, v311 packet.Reason
		}{
			{hello{user: "guest", password: "wrong"}, packet.BadCredentials, 4}, {hello{user: "guest"}, packet.BadCredentials, 4},
			{hello{user: "missing:guest", password: "guest"}, packet.BadCredentials, 4},
			{hello{user: "closed:guest", password: "guest"}, packet.NotAuthorized, 5},
		} {
			_, err := n[0].tryDevice(row.hello)
			refusedWith(t, err, row.v5)
			row.version = packet.V311
			_, err = n[0].tryDevice(row.hello)
			refusedWith(t, err, row.v311)
		}
		outside, inside := n[0].device(hello{id: "twin"}).on("a", 0), n[0].device(hello{id: "twin", user: "a:b:guest", password: "guest"}).on("a", 0)
		inside.put(note("a", "inside", 1))
		inside.gets("inside")
		outside.gets()
	})
}

func TestMQTTBadInputEndsOnlyItsConnection(t *testing.T) {
	with := func(p *packet.Packet, property packet.Property) *packet.Packet {
		p.Properties = packet.Properties{property}
		return p
	}
	subscribe := func(f packet.Filter) *packet.Packet {
		return &packet.Packet{Type: packet.Subscribe, Filters: []packet.Filter{f}}
	}
	withMQTT(t, 1, "mqtt.max_packet_size_authenticated = 100000", func(t *testing.T, n []*member) {
		bystander := n[0].device(hello{}).on("#", 1)
		for bad, want := range map[*packet.Packet]packet.Reason{
			note(strings.Repeat("a", 256), "", 0): packet.InvalidTopic, note("a", "", 3): packet.Malformed,

			note("a", strings.Repeat("x", 100_000), 0):                                           packet.TooLarge,
			with(note("a", "", 0), packet.Property{ID: packet.TopicAlias, Number: 17}):           packet.InvalidAlias,
			with(note("", "", 0), packet.Property{ID: packet.TopicAlias, Number: 1}):             packet.ProtocolError,
			with(note("a", "", 0), packet.Property{ID: 0x04}):                                    packet.Malformed,
			with(note("a", "", 0), packet.Property{ID: 0x03, Text: strings.Repeat("x", 33<<10)}): packet.TooLarge,
			subscribe(packet.Filter{Text: "a", QoS: 3}):                                          packet.Malformed,
			{Type: packet.Connect, Login: &packet.Login{Version: packet.V5}}:                     packet.ProtocolError, {Type: packet.PingResp}: packet.ProtocolError,
		} {
			d := n[0].device(hello{})
			_, err := d.ask(bad, 0)
			refusedWith(t, err, want)
			if err := d.ended(); strings.Contains(fmt.Sprint(err), "stays open") {
				t.Errorf("after %+v: %v", bad, err)
			}
		}
		// As in RabbitMQ, the limit counts what follows a packet's length: here a topic, an identifier and no properties in six bytes.
		n[0].device(hello{}).put(note("$", strings.Repeat("x", 100_000-6), 1))
		hoarder := n[0].device(hello{})
		for range 1024 {
			hoarder.must(note("$a", "", 2), packet.PubRec)
		}
		refusedWith(t, hoarder.tryPut(note("$a", "", 2)), packet.ReceiveMaxExceeded)
		bystander.put(note("a", "x", 1)).gets("x")
	})
}

func TestMQTTSessionsHaveTheirOwnLimit(t *testing.T) {
	withMQTT(t, 1, "cluster_queue_limit = 1\nwarren.mqtt_session_limit = 2", func(t *testing.T, n []*member) {
		n[0].device(lasting("1")).on("a", 1)
		n[0].device(hello{}).on("a", 1)
		refusedWith(t, n[0].device(lasting("3")).trySubscribe(packet.Filter{Text: "a", QoS: 1}), packet.QuotaExceeded)
		n[0].client().declare("q", nil)
	})
}

func TestMQTTClientLearnsThatItsQueueIsGone(t *testing.T) {
	withMQTT(t, 1, "", func(t *testing.T, n []*member) {
		for _, h := range []hello{lasting("d"), {id: "d"}} {
			d := n[0].device(h).put(note("a", "", 2)).on("a", 0)
			name := slices.DeleteFunc(n[0].queueNames(), state.IsTable)[0]
			n[0].do(&state.DeleteQueue{Vhost: "/", Name: name})
			fails(t, d.ended(), "was deleted")
			n[0].device(h).isPresent(false).leave()
		}
		n[0].device(hello{}).on("a", 0).put(note("a", "x", 0)).gets("x")
	})
}
