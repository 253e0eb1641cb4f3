package broker

import (
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/door/mqtt/packet"
	"warren/metadata/base/must"
	"warren/metadata/state"
)

// eachEnd runs a test in which the first of three nodes goes; the simulation has the crashes. Queues are declared there, and so have
// their masters there.
func eachEnd(t *testing.T, conf string, test func(t *testing.T, n []*member, goes func())) {
	for name, goes := range map[string]func(*member){
		"silence": func(m *member) { m.cutOff() }, "stop": func(m *member) { stopAll(m) },
	} {
		t.Run(name, func(t *testing.T) {
			withMQTT(t, 3, conf, func(t *testing.T, n []*member) { test(t, n, func() { goes(n[0]) }) })
		})
	}
}

func TestMQTTQoS0IsSettledBeforeItIsWritten(t *testing.T) {
	withMQTT(t, 1, "", func(t *testing.T, n []*member) {
		n[0].device(lasting("d")).on("a", 1).leave()
		n[0].device(hello{}).put(note("a", string(make([]byte, beyondBuffers)), 0), note("a", "next", 1))
		nc, err := n[0].Dial(t.Context(), "tcp", n[0].name+":1883")
		must.Succeed(t, err)
		_, err = nc.Write([]byte("\x10\x1b\x00\x04MQTT\x04\xc0\x00\x00\x00\x01d\x00\x05guest\x00\x05guest")) // CONNECT
		must.Succeed(t, err)
		_, err = io.ReadFull(nc, make([]byte, 1000))
		must.Succeed(t, errors.Join(err, nc.Close()))
		if again := n[0].comeBack(lasting("d")).rest(); len(again) != 1 {
			t.Errorf("%d messages come, want only the one with QoS 1", len(again))
		}
	})
}

func TestMQTTBacklogWithQoS0SurvivesItsNode(t *testing.T) {
	eachEnd(t, "", func(t *testing.T, n []*member, goes func()) {
		n[0].device(lasting("zero")).on("a", 0).leave()
		n[0].device(lasting("one")).on("a", 1).leave()
		n[2].device(hello{}).put(note("a", "1", 0), note("a", "2", 1))
		goes()
		n[1].comeBack(lasting("zero")).gets("1", "2")
		n[1].comeBack(lasting("one")).gets("1", "2")
	})
}

func TestMQTTQoS2FromAPublisherWhoseNodeGoes(t *testing.T) {
	eachEnd(t, "", func(t *testing.T, n []*member, goes func()) {
		with := func(id uint16, body string) *packet.Packet {
			p := note("a", body, 2)
			p.ID = id
			return p
		}
		release := func(id uint16) *packet.Packet { return &packet.Packet{Type: packet.PubRel, ID: id} }
		n[0].device(lasting("reader")).on("a", 2).leave()
		reader, writer := n[2].device(lasting("reader")), n[0].device(lasting("writer"))
		writer.put(with(1, "complete"))
		writer.must(with(2, "received"), packet.PubRec)
		writer.must(with(3, "repeated"), packet.PubRec)
		writer.must(with(4, "released"), packet.PubRec)
		must.Succeed(t, writer.Send(release(4)))
		goes()
		writer = n[1].comeBack(lasting("writer")).isPresent(true)
		for _, id := range []uint16{1, 4, 2} {
			writer.must(release(id), packet.PubComp)
		}
		writer.put(with(3, "repeated"), with(3, "new"))
		reader.gets("complete", "released", "received", "repeated", "new")
	})
}

func TestMQTTQoS2ToASubscriberWhoseNodeGoes(t *testing.T) {
	eachEnd(t, "", func(t *testing.T, n []*member, goes func()) {
		reader, writer := n[0].device(lasting("reader")).on("a", 2), n[2].device(hello{})
		writer.put(note("a", "complete", 2), note("a", "received", 2), note("a", "sent", 2))
		must.Succeed(t, reader.Acknowledge(t.Context(), reader.peek("complete")))
		received, sent := reader.peek("received"), reader.peek("sent")
		time.Sleep(time.Second)
		reader.must(&packet.Packet{Type: packet.PubRec, ID: received.ID}, packet.PubRel)
		goes()
		reader = n[1].comeBack(lasting("reader")).isPresent(true)
		if again := next(t, reader.Answers); again.Type != packet.PubRel || again.ID != received.ID {
			t.Fatalf("got %+v, want the PUBREL of %d", again, received.ID)
		}
		must.Succeed(t, reader.Send(&packet.Packet{Type: packet.PubComp, ID: received.ID}))
		again := reader.peek("sent")
		if again.ID != sent.ID || !again.Dup {
			t.Fatalf("got %+v, which had the identifier %d", again, sent.ID)
		}
		must.Succeed(t, reader.Acknowledge(t.Context(), again))
		writer.put(note("a", "later", 2))
		reader.gets("later")
		reader.leave(packet.Property{ID: packet.SessionExpiry})
		n[1].tableIsEmpty(state.SessionTable)
	})
}

func (m *member) tableIsEmpty(name string) {
	m.t.Helper()
	until(m.t, name+" is empty", func() bool {
		left, err := m.Masters.Peek(m.t.Context(), m.queue(name), 0, 1, 0)
		return err == nil && len(left) == 0
	})
}

// The client holds the identifier until it gets a PUBREL, and would take another message with it for a repeat.
func TestMQTTQoS2WhoseMessageHasLeftTheQueue(t *testing.T) {
	withMQTT(t, 1, "", func(t *testing.T, n []*member) {
		reader, writer := n[0].device(lasting("reader")).on("a", 2), n[0].device(hello{})
		writer.put(note("a", "purged", 2))
		purged := reader.peek("purged")
		reader.leave()
		_, err := n[0].client().QueuePurge("mqtt-subscription-readerqos1", false)
		must.Succeed(t, err)
		reader = n[0].device(lasting("reader"))
		writer.put(note("a", "later", 2))
		if later, release := reader.peek("later"), next(t, reader.Answers); later.ID == purged.ID || release.ID != purged.ID {
			t.Errorf("after identifier %d came %+v and %+v", purged.ID, later, release)
		}
	})
}

func TestMQTTWillEndsWithItsRightDuringItsDelay(t *testing.T) {
	withMQTT(t, 2, "", func(t *testing.T, n []*member) {
		watcher := n[1].device(hello{}).on("will", 1)
		for _, user := range []string{"kept", "deleted", "forbidden"} {
			n[0].do(&state.PutUser{User: state.User{Name: user, PasswordHash: state.HashPassword([4]byte{}, user)}},
				&state.SetPermission{Permission: state.Permission{User: user, Vhost: "/", Configure: ".*", Write: ".*", Read: ".*"}})
			h := lasting(user)
			h.user, h.password, h.will = user, user, note("will", user, 1)
			h.will.Properties = packet.Properties{{ID: packet.WillDelay, Number: 5}}
			n[0].device(h).Close()
		}
		time.Sleep(2 * time.Second)
		n[0].do(&state.DeleteUser{Name: "deleted"}, &state.ClearPermission{User: "forbidden", Vhost: "/"})
		time.Sleep(time.Minute)
		watcher.gets("kept")
	})
}

func TestMQTTWillEndsWithItsRightJustBeforeItIsDue(t *testing.T) {
	withMQTT(t, 2, "", func(t *testing.T, n []*member) {
		watcher := n[1].device(hello{}).on("will", 1)
		for _, user := range numbered(3) { // at different moments between two sweeps
			n[0].do(&state.PutUser{User: state.User{Name: user, PasswordHash: state.HashPassword([4]byte{}, user)}},
				&state.SetPermission{Permission: state.Permission{User: user, Vhost: "/", Configure: ".*", Write: ".*", Read: ".*"}})
			h := lasting(user)
			h.user, h.password, h.will, h.expiry = user, user, note("will", user, 1), 30
			h.will.Properties = packet.Properties{{ID: packet.WillDelay, Number: 1}}
			n[0].device(h).Close()
			time.Sleep(900 * time.Millisecond)
			n[0].do(&state.DeleteUser{Name: user})
		}
		time.Sleep(time.Minute)
		watcher.gets()
		n[0].tableIsEmpty(state.SessionTable)
	})
}

func TestMQTTClientIdentifierIsConnectedOnce(t *testing.T) {
	withMQTT(t, 3, "", func(t *testing.T, n []*member) {
		for range 10 {
			tried := make(chan *device, len(n))
			for _, m := range n {
				go func() {
					d, _ := m.tryDevice(hello{id: "d"})
					tried <- d
				}()
			}
			all, answering := []*device{<-tried, <-tried, <-tried}, 0
			time.Sleep(time.Second)
			for _, d := range all {
				if _, err := d.ask(&packet.Packet{Type: packet.PingReq}, packet.PingResp); err == nil {
					answering++
				}
			}
			if answering > 1 {
				t.Fatalf("%d connections have the identifier", answering)
			}
		}
	})
}

func TestMQTTOneOfTwoConnectionsToANodeGoesOn(t *testing.T) {
	withMQTT(t, 3, "", func(t *testing.T, n []*member) {
		for range 10 {
			tried := make(chan *device, 2)
			for range cap(tried) {
				go func() {
					d, _ := n[1].tryDevice(hello{id: "d"})
					tried <- d
				}()
			}
			all, answering := []*device{<-tried, <-tried}, 0
			time.Sleep(time.Second)
			for _, d := range all {
				if _, err := d.ask(&packet.Packet{Type: packet.PingReq}, packet.PingResp); err == nil {
					answering++
				}
			}
			if answering != 1 {
				t.Fatalf("%d connections have the identifier", answering)
			}
		}
	})
}

func TestMQTTQoS2ThatIsTooLargeForTheNextConnection(t *testing.T) {
	withMQTT(t, 1, "", func(t *testing.T, n []*member) {
		reader, large := n[0].device(lasting("reader")).on("a", 2), strings.Repeat("x", 100)
		n[0].device(hello{}).put(note("a", large, 2))
		sent := reader.peek(large)
		reader.leave()
		h := lasting("reader")
		h.more = packet.Properties{{ID: packet.MaximumPacketSize, Number: 64}}
		reader = n[0].device(h)
		if release := next(t, reader.Answers); release.Type != packet.PubRel || release.ID != sent.ID {
			t.Fatalf("got %+v, want the PUBREL of %d", release, sent.ID)
		}
		must.Succeed(t, reader.Send(&packet.Packet{Type: packet.PubComp, ID: sent.ID}))
		reader.gets()
		reader.leave()
		reader = n[0].device(lasting("reader"))
		reader.gets()
		if len(reader.Answers) > 0 {
			t.Errorf("the exchange is not over: %+v", <-reader.Answers)
		}
	})
}

func TestMQTTStrangerCannotCancelAWill(t *testing.T) {
	withMQTT(t, 1, "", func(t *testing.T, n []*member) {
		n[0].do(&state.PutUser{User: state.User{Name: "stranger", PasswordHash: state.HashPassword([4]byte{}, "stranger")}},
			&state.SetPermission{Permission: state.Permission{User: "stranger", Vhost: "/"}})
		watcher, h := n[0].device(hello{}).on("will", 1), lasting("d")
		h.will = note("will", "gone", 1)
		h.will.Properties = packet.Properties{{ID: packet.WillDelay, Number: 30}}
		n[0].device(h).Close()
		n[0].device(hello{id: "d", resume: true, user: "stranger", password: "stranger"}).leave()
		watcher.gets()
		time.Sleep(30 * time.Second)
		watcher.gets("gone")
	})
}

func TestMQTTSessionThatHasLostAQueueIsNotPresent(t *testing.T) {
	for _, lost := range []string{"dqos0", "dqos1", "$share/g/c"} {
		withMQTT(t, 1, "", func(t *testing.T, n []*member) {
			n[0].device(lasting("d")).on("a", 0).on("b", 1).on("$share/g/c", 1).leave()
			n[0].device(lasting("d")).isPresent(true).leave()
			_, err := n[0].client().QueueDelete(state.SessionPrefix+lost, false, false, false)
			must.Succeed(t, err)
			n[0].device(lasting("d")).isPresent(false).leave()
			n[0].device(lasting("d")).isPresent(true).on("a", 0).on("b", 1).leave()
			n[0].device(hello{}).put(note("b", "kept", 1))
			n[0].device(lasting("d")).isPresent(true).gets("kept")
		})
	}
}

// A retained will waits for its table, which is down. The device is back and says that it is online as soon as it can.
func TestMQTTWillDoesNotReplaceWhatItsDeviceRetainsLater(t *testing.T) {
	withMQTT(t, 3, "", func(t *testing.T, n []*member) {
		n[0].do(&state.SetDraining{Node: n[1].cfg.Node, On: true}, &state.SetDraining{Node: n[2].cfg.Node, On: true})
		n[0].device(hello{}).put(retained("other", "makes the table, with one copy", 1))
		stopAll(n[0])
		n[1].do(&state.SetDraining{Node: n[1].cfg.Node}, &state.SetDraining{Node: n[2].cfg.Node})
		n[1].comeBack(hello{id: "d", will: retained("state", "offline", 1)}).Close()
		time.Sleep(10*time.Second + 700*time.Millisecond) // the node returns between two attempts of the will
		d := n[1].device(hello{id: "d"})
		if status := n[1].queue(state.RetainedTable).Status; status != state.QueueDown {
			t.Fatalf("the table is %v", status)
		}
		n[0].launch()
		until(t, "the table runs", func() bool { return n[1].queue(state.RetainedTable).Status == state.QueueRunning })
		d.put(retained("state", "online", 1))
		time.Sleep(10 * time.Second)
		n[2].device(hello{}).on("state", 1).gets("online")
	})
}

// An application publishes other messages with the headers of one that had QoS 2.
func TestMQTTCopiedIdentityIsNoDuplicate(t *testing.T) {
	withMQTT(t, 1, "", func(t *testing.T, n []*member) {
		worker := n[0].client().declare("in", nil)
		must.Succeed(t, worker.QueueBind("in", "a", "amq.topic", false, nil))
		reader := n[0].device(lasting("reader")).on("a", 2)
		n[0].device(hello{}).put(note("a", "first", 2))
		first := reader.peek("first")
		reader.must(&packet.Packet{Type: packet.PubRec, ID: first.ID}, packet.PubRel)
		reader.Close()
		time.Sleep(time.Second)
		copied := rabbit.Publishing{Headers: worker.take("in").Headers, DeliveryMode: rabbit.Persistent, Body: []byte("second")}
		must.Succeed(t, worker.Publish("amq.topic", "a", false, false, copied))
		n[0].comeBack(lasting("reader")).peek("second")
	})
}

func TestMQTTChangesMeetTheRowsThatComeBack(t *testing.T) {
	withMQTT(t, 3, "", func(t *testing.T, n []*member) {
		n[0].device(lasting("reader")).on("a", 2).leave()
		writer, held := n[0].device(lasting("writer")), note("a", traceable(0), 2)
		writer.must(held, packet.PubRec)
		writer.put(retained("r/1", traceable(1), 1), retained("r/2", "stays", 1))
		n[0].awaitMirrors(state.SessionTable, 2)
		n[0].awaitMirrors(state.RetainedTable, 2)
		stopAll(n[2])
		stopAll(n[:2]...)
		for _, m := range n[:2] {
			m.rot(0)
			m.rot(1)
		}
		startAll(n[:2]...)
		writer = n[0].comeBack(lasting("writer"))
		writer.must(&packet.Packet{Type: packet.PubRel, ID: held.ID}, packet.PubComp)
		writer.put(retained("r/1", "", 1))
		startAll(n[2])
		n[0].awaitMirrors(state.RetainedTable, 2)
		n[0].comeBack(lasting("reader")).gets(traceable(0))
		n[0].device(hello{}).on("r/#", 1).gets("stays")
	})
}

func TestMQTTRetainedMessagesComeUntilTheyAreAcknowledged(t *testing.T) {
	for qos := byte(1); qos <= 2; qos++ {
		eachEnd(t, "", func(t *testing.T, n []*member, goes func()) {
			n[2].device(hello{}).put(retained("had", "0", qos), retained("a/1", "1", qos), retained("a/2", "2", qos), retained("not", "3", qos))
			narrow := lasting("d")
			narrow.more = packet.Properties{{ID: packet.ReceiveMaximum, Number: 1}}
			d := n[0].device(narrow)
			d.on("had", qos).gets("0")
			must.Succeed(t, d.trySubscribe(packet.Filter{Text: "not", QoS: qos, RetainHandling: 2}))
			d.on("a/+", qos).peek("1")
			goes()
			d = n[1].comeBack(lasting("d")).isPresent(true)
			if qos == 2 { // the old exchange is ended, so that the client frees its identifier
				release, err := d.Answer(testContext(t), packet.PubRel)
				must.Succeed(t, err)
				must.Succeed(t, d.Send(&packet.Packet{Type: packet.PubComp, ID: release.ID}))
			}
			if again := d.gets("1", "2"); !again[0].Retain || again[0].QoS != qos {
				t.Errorf("it comes again as %+v", again[0])
			}
			d.Close()
			d = n[2].comeBack(lasting("d")).isPresent(true)
			d.gets()
			d.on("had", 1).peek("0")
			n[1].comeBack(lasting("d")).isPresent(true).gets("0")
		})
	}
}
