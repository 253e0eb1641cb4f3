package broker

import (
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	azure "github.com/Azure/go-amqp"
	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/broker/brokertest/slowclients"
	"warren/dataplane/message/amqp10wire"
	"warren/metadata/base/must"
)

// frameClient speaks AMQP 1.0 frame by frame, for what libraries do not do.
type frameClient struct {
	net.Conn
	t         *testing.T
	transfers uint32
	payload   []byte // of all transfers
}

const anonymousGuests = "anonymous_login_user = guest\n"

// frames begins a session with an incoming window, and frames of the least size.
func (m *member) frames(window uint32) *frameClient {
	nc, err := m.dialAMQP()
	must.Succeed(m.t, err)
	c := &frameClient{Conn: nc, t: m.t}
	c.raw(amqp10wire.HeaderAMQP)
	c.say(&amqp10wire.Open{MaxFrameSize: amqp10wire.MinFrameSize}, &amqp10wire.Begin{IncomingWindow: window})
	c.take(len(amqp10wire.HeaderAMQP))
	hear[*amqp10wire.Begin](c)
	return c
}

func (c *frameClient) raw(b string) {
	_, err := io.WriteString(c, b)
	must.Succeed(c.t, err)
}

func (c *frameClient) say(ps ...amqp10wire.Performative) {
	for _, p := range ps {
		c.raw(string(amqp10wire.AppendFrame(nil, 0, p, 0)))
	}
}

func (c *frameClient) transfer(t amqp10wire.Transfer, payload []byte) {
	c.raw(string(append(amqp10wire.AppendFrame(nil, 0, &t, len(payload)), payload...)))
}

func (c *frameClient) take(n int) []byte {
	c.t.Helper()
	b := make([]byte, n)
	must.Succeed(c.t, c.SetReadDeadline(time.Now().Add(time.Minute)))
	_, err := io.ReadFull(c, b)
	must.Succeed(c.t, err)
	return b
}

// hear reads up to the next frame of a type.
func hear[P amqp10wire.Performative](c *frameClient) P {
	c.t.Helper()
	for {
		head, err := amqp10wire.ParseFrameHead(c.take(amqp10wire.FrameHeadSize), amqp10wire.MinFrameSize)
		must.Succeed(c.t, err)
		p, payload, err := amqp10wire.ParseFrame(c.take(head.Size))
		must.Succeed(c.t, err)
		if len(payload) > 0 {
			c.transfers, c.payload = c.transfers+1, append(c.payload, payload...)
		}
		if wanted, ok := p.(P); ok {
			return wanted
		}
	}
}

func receiverOfQ() *amqp10wire.Attach {
	return &amqp10wire.Attach{Receiver: true, Source: &amqp10wire.Terminus{Kind: amqp10wire.KindSource, Address: "/queues/q"}}
}

func senderToQ() *amqp10wire.Attach {
	return &amqp10wire.Attach{SendMode: amqp10wire.SendMixed, Target: &amqp10wire.Terminus{Kind: amqp10wire.KindTarget, Address: "/queues/q"}}
}

func linkCredit(window, credit uint32) *amqp10wire.Flow {
	return &amqp10wire.Flow{IncomingWindow: window, Handle: amqp10wire.Some[uint32](0), LinkCredit: amqp10wire.Some(credit)}
}

func TestAMQP10SessionWindow(t *testing.T) {
	inCluster(t, 1, anonymousGuests, func(t *testing.T, n []*member) {
		long := strings.Repeat("0123456789", 200)
		n[0].client().declare("q", rabbit.Table{"x-queue-type": "quorum", "x-delivery-limit": 0}).publish("q", long, "b", "c")
		c := n[0].frames(2)
		c.say(receiverOfQ(), linkCredit(2, 3))
		time.Sleep(time.Second)
		c.say(&amqp10wire.Flow{IncomingWindow: 2, Echo: true})
		hear[*amqp10wire.Flow](c)
		if c.transfers != 2 {
			t.Fatalf("%d frames come through a window of 2", c.transfers)
		}
		c.say(linkCredit(2, 2)) // what the client no longer wants is free for others, and has lost no attempt
		time.Sleep(time.Second)
		n[0].client().empties("q", "c")
		for more := true; more; more = hear[*amqp10wire.Transfer](c).More {
			c.say(&amqp10wire.Flow{NextIncomingID: c.transfers, IncomingWindow: 1})
		}
		if m, err := amqp10wire.ParseMessage(c.payload); err != nil || string(m.Data[0].Content) != long {
			t.Errorf("got %q, %v", c.payload, err)
		}
		c.say(&amqp10wire.End{})
		hear[*amqp10wire.End](c)
		n[0].client().empties("q", "b")
		until(t, "no memory is held", func() bool { return n[0].Alarms.Pools.Small.Used() == 0 })
	})
}

func TestAMQP10DrainGetsAllThatWaits(t *testing.T) {
	for _, kind := range []string{"classic", "stream"} {
		inCluster(t, 2, anonymousGuests, func(t *testing.T, n []*member) {
			publisher, c := n[0].client().declare("q", rabbit.Table{"x-queue-type": kind}), n[1].frames(1000)
			c.say(receiverOfQ())
			hear[*amqp10wire.Attach](c)
			publisher.publish("q", slices.Repeat([]string{"x"}, 600)...)
			time.Sleep(time.Second)
			drain := linkCredit(1000, 700)
			drain.Drain = true
			c.say(drain)
			if f := hear[*amqp10wire.Flow](c); c.transfers != 600 || f.DeliveryCount.Value != 700 || f.LinkCredit.Value != 0 ||
				f.Available != amqp10wire.Some[uint32](0) {
				t.Errorf("%s: after %d messages comes %+v", kind, c.transfers, f)
			}
		})
	}
}

func TestAMQP10Refusals(t *testing.T) {
	inCluster(t, 1, anonymousGuests+"max_message_size = 100\nheartbeat = 10", func(t *testing.T, n []*member) {
		bystander := n[0].client().declare("q", nil)
		for want, change := range map[string]func(*amqp10wire.Attach){
			"Transactions": func(a *amqp10wire.Attach) {
				a.Receiver, a.Target = false, &amqp10wire.Terminus{Kind: amqp10wire.KindCoordinator}
			},
			"Link recovery": func(a *amqp10wire.Attach) { a.Recovers = true },
			"rcv-settle":    func(a *amqp10wire.Attach) { a.SettleSecond = true },
			"Browsing":      func(a *amqp10wire.Attach) { a.Source.DistributionMode = "copy" },
			"The filter": func(a *amqp10wire.Attach) {
				a.Source.Filter = amqp10wire.Map{{Key: amqp10wire.Symbol("jms-selector"), Value: "a"}}
			},
		} {
			c, a := n[0].frames(1), receiverOfQ()
			change(a)
			c.say(a)
			fails(t, hear[*amqp10wire.Detach](c).Error, "amqp:not-implemented: "+want)
		}
		first := amqp10wire.Transfer{DeliveryID: amqp10wire.Some[uint32](0), More: true}
		for want, payload := range map[string][]byte{
			"message size 101 is larger":    amqp10wire.Append(nil, amqp10wire.KindData.Of(make([]byte, 101))),
			"message size 130000 is larger": make([]byte, 130000),
			"amqp:decode-error":             []byte("junk"),
		} {
			c := n[0].frames(1)
			c.say(senderToQ())
			c.transfer(first, payload)
			c.transfer(amqp10wire.Transfer{}, nil)
			fails(t, hear[*amqp10wire.Detach](c).Error, want)
		}
		for want, input := range map[string]string{
			"framing-error: a frame has 4294967295 bytes": "\xff\xff\xff\xff\x02\x00\x00\x00",
			"decode-error: cannot read a frame":           "\x00\x00\x00\x09\x02\x00\x00\x00\x01",
			"channel 5, which has no session":             string(amqp10wire.AppendFrame(nil, 5, &amqp10wire.End{}, 0)),
			"has sent nothing for 30s":                    amqp10wire.EmptyFrame,
		} {
			c := n[0].frames(1)
			c.raw(input)
			fails(t, hear[*amqp10wire.Close](c).Error, want)
		}
		c := n[0].frames(1)
		c.say(senderToQ())
		c.transfer(first, amqp10wire.Append(nil, amqp10wire.KindData.Of([]byte("aborted"))))
		c.transfer(amqp10wire.Transfer{Aborted: true}, nil)
		c.transfer(amqp10wire.Transfer{DeliveryID: amqp10wire.Some[uint32](1), Settled: true}, amqp10wire.Append(nil, amqp10wire.KindData.Of([]byte("last"))))
		c.say(&amqp10wire.Close{})
		hear[*amqp10wire.Close](c)
		time.Sleep(time.Second)
		bystander.empties("q", "last")
		if held := n[0].Alarms.Pools.Incoming.Used(); held != 0 {
			t.Errorf("%d bytes stay counted", held)
		}
	})
}

func TestAMQP10StalledReceiverGivesBackInOrder(t *testing.T) {
	inCluster(t, 2, anonymousGuests, func(t *testing.T, n []*member) {
		var bodies []string
		for i := range 400 {
			bodies = append(bodies, strconv.Itoa(i))
		}
		n[0].client().declare("q", nil).publish("q", bodies...)
		c := n[1].frames(2)
		c.say(receiverOfQ(), linkCredit(2, 200))
		time.Sleep(time.Second)
		other := n[0].linkClient()
		r := other.from("/queues/q", azure.ReceiverOptions{Credit: 400})
		other.gets(r, bodies[200:]...)
		must.Succeed(t, c.Close())
		other.gets(r, bodies[:200]...)
	})
}

func TestAMQP10SessionEndsDuringAnAlarm(t *testing.T) {
	inCluster(t, 1, anonymousGuests, func(t *testing.T, n []*member) {
		n[0].client().declare("q", nil)
		c := n[0].frames(1)
		c.say(senderToQ())
		hear[*amqp10wire.Flow](c)
		n[0].memory.Store(2 << 30)
		until(t, "there is an alarm", func() bool { return n[0].Alarms.All() != 0 })
		time.Sleep(time.Second)
		c.transfer(amqp10wire.Transfer{DeliveryID: amqp10wire.Some[uint32](0)}, amqp10wire.Append(nil, amqp10wire.KindValue.Of("x")))
		c.say(&amqp10wire.End{})
		fails(t, hear[*amqp10wire.End](c).Error, "were not published")
	})
}

func TestAMQP10WindowGetsItsPartFromTheSpool(t *testing.T) {
	inCluster(t, 1, anonymousGuests, func(t *testing.T, n []*member) {
		long, large := string(slowclients.Body(300_000)), n[0].Alarms.Pools.Large
		large.SetLimit(100_000)
		n[0].client().declare("q", nil).publish("q", long)
		c := n[0].frames(1)
		c.say(receiverOfQ(), linkCredit(1, 1))
		until(t, "the rest is spooled", func() bool { return n[0].Alarms.Pager.Spooled() > 0 && large.Used() == 0 })
		for hear[*amqp10wire.Transfer](c).More {
			if large.Full() {
				t.Fatalf("%d bytes were read for a small window", large.Used())
			}
			if c.transfers%50 == 1 {
				c.say(&amqp10wire.Flow{NextIncomingID: c.transfers, IncomingWindow: 50})
			}
		}
		if m, err := amqp10wire.ParseMessage(c.payload); err != nil || string(m.Data[0].Content) != long {
			t.Errorf("the message has changed: %v", err)
		}
		n[0].holdsNothing()
	})
}

func TestAMQP10SessionHoldsNoRoomWhileItWaitsForRoom(t *testing.T) {
	inCluster(t, 1, anonymousGuests, func(t *testing.T, n []*member) {
		pools, publisher := n[0].Alarms.Pools, n[0].client().declare("q", nil)
		publisher.publish("q", string(slowclients.Body(200_000)))
		c := n[0].frames(0)
		c.say(receiverOfQ(), linkCredit(0, 2))
		until(t, "the message waits", func() bool { return pools.Large.Used() > 0 })
		pools.Large.Add(pools.Large.Limit())
		until(t, "it is spooled", func() bool { return pools.Large.Used() == pools.Large.Limit() })
		c.say(&amqp10wire.Flow{IncomingWindow: 1000})
		until(t, "the session waits", func() bool { return pools.Large.Usage().Waiting > 0 })
		pools.Small.SetLimit(100)
		publisher.publish("q", "small")
		time.Sleep(time.Second)
		if pools.Small.Full() {
			t.Errorf("the session holds %d bytes", pools.Small.Used())
		}
		pools.Large.Release(pools.Large.Limit())
		for !strings.HasSuffix(string(c.payload), "small") {
			hear[*amqp10wire.Transfer](c)
		}
	})
}

func TestAMQP10DrainWaitsForMemory(t *testing.T) {
	inCluster(t, 1, anonymousGuests, func(t *testing.T, n []*member) {
		pool, publisher := n[0].Alarms.Pools.Small, n[0].client().declare("q", nil)
		for _, purged := range []bool{false, true} {
			publisher.publish("q", string(slowclients.Body(20_000)))
			pool.Add(pool.Limit())
			c, drain := n[0].frames(1000), linkCredit(1000, 2)
			drain.Drain = true
			c.say(receiverOfQ(), drain)
			time.Sleep(time.Second)
			if purged {
				_, err := publisher.QueuePurge("q", false)
				must.Succeed(t, err)
			}
			pool.Release(pool.Limit())
			hear[*amqp10wire.Flow](c)
			if (c.transfers == 0) != purged {
				t.Errorf("purged: %v; the drain ends after %d frames", purged, c.transfers)
			}
		}
	})
}

func TestAMQP10PublishesDoNotKeepUpTheirAlarm(t *testing.T) {
	inCluster(t, 1, anonymousGuests, func(t *testing.T, n []*member) {
		reader, c, pool := n[0].client().declare("q", nil), n[0].frames(1), n[0].Alarms.Pools.Incoming
		body := strings.Repeat("x", 5000)
		payload := amqp10wire.Append(nil, amqp10wire.KindData.Of([]byte(body)))
		pool.SetLimit(2000)
		n[0].withoutSpool()
		c.say(senderToQ())
		hear[*amqp10wire.Flow](c)
		c.transfer(amqp10wire.Transfer{DeliveryID: amqp10wire.Some[uint32](0), More: true}, payload[:10])
		until(t, "the message has begun", func() bool { return pool.Used() > 0 })
		n[0].memory.Store(2 << 30)
		time.Sleep(2 * time.Second)
		c.transfer(amqp10wire.Transfer{}, payload[10:])
		hear[*amqp10wire.Disposition](c)
		c.transfer(amqp10wire.Transfer{DeliveryID: amqp10wire.Some[uint32](1)}, payload)
		until(t, "the second message waits", pool.Full)
		n[0].disk.Limit(1 << 40)
		until(t, "it has gone to the disk", func() bool { return !pool.Full() && n[0].Alarms.Pager.Spooled() > 0 })
		n[0].memory.Store(0)
		hear[*amqp10wire.Disposition](c)
		reader.empties("q", body, body)
	})
}
