package broker

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/broker/clients/session"
	"warren/dataplane/broker/cluster/removals"
	"warren/dataplane/mirror/snapshot"
	"warren/metadata/base/must"
	"warren/metadata/state"
)

// removalHistory receives the entries that the nodes add to the history.
type removalHistory struct {
	t       *testing.T
	entries chan removals.Entry
}

// gets checks that the history's next entry has all the parts, and that no further entry follows.
func (h removalHistory) gets(parts ...string) {
	h.t.Helper()
	text := next(h.t, h.entries).Text
	for _, part := range parts {
		if !strings.Contains(text, part) {
			h.t.Errorf("the history has %q, want %q in it", text, part)
		}
	}
	h.getsNothing()
}

func (h removalHistory) getsNothing() {
	h.t.Helper()
	time.Sleep(time.Second)
	for len(h.entries) > 0 {
		h.t.Errorf("the history also has %q", (<-h.entries).Text)
	}
}

func withRemovalHistory(t *testing.T, count int, test func(t *testing.T, n []*member, h removalHistory, log *recordedLog)) {
	t.Helper()
	withComputers(t, count, allPorts, func(t *testing.T, n []*member) {
		h, log := removalHistory{t, make(chan removals.Entry, 100)}, &recordedLog{}
		for _, m := range n {
			m.config.Removed = func(e removals.Entry) { h.entries <- e }
			m.config.Log = slog.New(slog.NewTextHandler(log, nil))
		}
		startAll(n...)
		test(t, n, h, log)
	})
}

func TestPurgesAndDeletionsAreRecordedWithUserAndCount(t *testing.T) {
	withRemovalHistory(t, 3, func(t *testing.T, n []*member, h removalHistory, log *recordedLog) {
		n[0].client().declare("q", nil).declare("empty", nil).publish("q", "a", "b", "c")
		c := n[1].client()
		for _, queue := range []string{"empty", "q"} {
			_, err := c.QueuePurge(queue, false)
			must.Succeed(t, err)
		}
		h.gets("queue 'q' was purged of 3 messages by user guest")
		if log.count(`msg="queue purged"`) != 1 || log.count(`queue=q messages=3 by="user guest`) != 1 {
			t.Error("the log lacks the purge, or has it twice")
		}

		c.publish("q", "held", "ready")
		_, _, err := c.Get("q", false)
		must.Succeed(t, err)
		for _, queue := range []string{"empty", "q", "q"} {
			_, err := c.QueueDelete(queue, false, false, false)
			must.Succeed(t, err)
		}
		h.gets("queue 'q' was deleted with 2 messages by user guest")

		n[2].client().declare("down", nil)
		stopAll(n[2])
		until(t, "the queue is down", func() bool { return n[1].queue("down").Status == state.QueueDown })
		_, err = c.QueueDelete("down", false, false, false)
		must.Succeed(t, err)
		h.gets("queue 'down' was deleted with an unknown number of messages by user guest")
	})
}

func TestDeletionOfAVirtualHostIsRecorded(t *testing.T) {
	withRemovalHistory(t, 3, func(t *testing.T, n []*member, h removalHistory, _ *recordedLog) {
		for i, queue := range []string{"a", "b", "down"} {
			n[i].client().declare(queue, nil).publish(queue, "one", "two")
		}
		stopAll(n[2])
		until(t, "the queue is down", func() bool { return n[0].queue("down").Status == state.QueueDown })
		must.Succeed(t, n[0].DeleteVHost(t.Context(), &state.DeleteVhost{Name: "/"}, removals.Tool("a tool")))
		h.gets("virtual host '/' was deleted with at least 4 messages by a tool")
	})
}

func TestQueuesThatEndByTheirOwnRulesAreRecorded(t *testing.T) {
	withRemovalHistory(t, 1, func(t *testing.T, n []*member, h removalHistory, _ *recordedLog) {
		c := n[0].client()
		for _, queue := range []string{"own", "empty"} {
			_, err := c.QueueDeclare(queue, false, false, true, false, nil)
			must.Succeed(t, err)
		}
		c.publish("own", "a", "b")
		must.Succeed(t, c.conn.Close())
		h.gets("queue 'own' was deleted with 2 messages by user guest", "exclusive")

		c = n[0].client()
		_, err := c.QueueDeclare("auto", false, true, false, false, nil)
		must.Succeed(t, err)
		c.publish("auto", "a", "b", "c")
		deliveries, err := c.Consume("auto", "tag", false, false, false, false, nil)
		must.Succeed(t, err)
		next(t, deliveries)
		must.Succeed(t, c.Cancel("tag", false))
		h.gets("queue 'auto' was deleted with 3 messages by the broker", "auto-delete")

		n[0].device(hello{id: "d", resume: true, expiry: 600}).on("a", 1).leave()
		n[0].device(hello{}).put(note("a", "one", 1), note("a", "two", 1))
		n[0].device(hello{id: "d"})
		h.gets("was deleted with 2 messages by user guest", "MQTT session")
	})
}

func TestDelayedMessagesAreRecordedWithTheirExchange(t *testing.T) {
	withRemovalHistory(t, 1, func(t *testing.T, n []*member, h removalHistory, _ *recordedLog) {
		c := n[0].client()
		fill := func() {
			must.Succeed(t, c.ExchangeDeclare("x", state.DelayedExchange, true, true, false, false, rabbit.Table{"x-delayed-type": "direct"}))
			must.Succeed(t, c.ExchangeBind("amq.fanout", "", "x", false, nil))
			must.Succeed(t, c.Publish("x", "", false, false, rabbit.Publishing{Headers: rabbit.Table{"x-delay": 3600_000}}))
			h.getsNothing()
		}
		fill()
		must.Succeed(t, c.ExchangeDelete("x", false, false))
		h.gets("queue 'amq.delayed.x' was deleted with 1 message by user guest")
		fill()
		must.Succeed(t, c.ExchangeUnbind("amq.fanout", "", "x", false, nil))
		h.gets("queue 'amq.delayed.x' was deleted with 1 message by the broker")
	})
}

func TestProtectedQueueRefusesPurges(t *testing.T) {
	withRemovalHistory(t, 1, func(t *testing.T, n []*member, h removalHistory, _ *recordedLog) {
		n[0].client().declare("q", nil).publish("q", "a", "b")
		n[0].do(&state.Protect{Vhost: "/", Queue: "q", On: true})
		sessions, err := n[0].Sessions()
		must.Succeed(t, err)
		backups, err := n[0].Backups()
		must.Succeed(t, err)
		replace := snapshot.RestoreRequest{Address: snapshot.Address{Session: 1}, Step: snapshot.StepReplace, Queue: n[0].queue("q").ID}

		_, err = n[0].client().QueuePurge("q", false)
		fails(t, err, "unprotect_queue")
		_, err = sessions.PurgeQueue(t.Context(), n[0].queue("q"), removals.Tool(""))
		fails(t, err, "unprotect_queue")
		_, _, err = sessions.DeleteQueue(t.Context(), n[0].queue("q"), session.Deletion{})
		fails(t, err, "unprotect_queue")
		h.getsNothing()

		n[0].do(&state.Protect{Vhost: "/", Queue: "q"})
		_, err = backups.Restore(t.Context(), replace)
		must.Succeed(t, err)
		h.gets("queue 'q' was purged of 2 messages by a restore of a backup")
	})
}
