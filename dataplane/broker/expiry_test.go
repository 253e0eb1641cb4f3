package broker

import (
	"math"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/broker/declare"
	"warren/dataplane/door/mqtt"
	"warren/dataplane/door/mqtt/packet"
	"warren/metadata/base/must"
)

const day = 24 * time.Hour

// sessionLifetime is the x-expires of a session's queue for QoS 1, or 0 if it never expires.
func (m *member) sessionLifetime(client string) time.Duration {
	args, err := declare.Arguments(m.queue(mqtt.SessionQueue(client, 1)).Arguments)
	must.Succeed(m.t, err)
	millis, _ := args["x-expires"].(int64)
	return time.Duration(millis) * time.Millisecond
}

func TestMQTTSessionLifetimes(t *testing.T) {
	const year = 365 * 86400
	clients := []hello{
		{id: "older", resume: true, version: packet.V311},
		{id: "minute", resume: true, expiry: 60},
		{id: "year", resume: true, expiry: year},
		{id: "never", resume: true, expiry: math.MaxUint32},
	}
	for conf, want := range map[string][]time.Duration{
		"": {30 * day, time.Minute, 365 * day, 0},
		"mqtt.max_session_expiry_interval_seconds = 86400": {day, time.Minute, day, day},
		"mqtt.subscription_ttl = undefined":                {0, time.Minute, 365 * day, 0},
	} {
		withMQTT(t, 1, conf, func(t *testing.T, n []*member) {
			for i, h := range clients {
				n[0].device(h).on("a", 1).leave()
				if got := n[0].sessionLifetime(h.id); got != want[i] {
					t.Errorf("with %q, the session of %s lasts %s, want %s", conf, h.id, got, want[i])
				}
			}
		})
	}
}

// Earlier releases gave every session's queue an x-expires of a day.
func TestMQTTSessionOfADayIsResumedWithTheNewLifetime(t *testing.T) {
	withMQTT(t, 1, "", func(t *testing.T, n []*member) {
		n[0].device(hello{id: "d", resume: true, expiry: 86400}).on("a", 1).leave()
		n[0].device(hello{}).put(note("a", "while away", 1))
		n[0].device(hello{id: "d", resume: true, version: packet.V311}).isPresent(true).gets("while away")
		if got := n[0].sessionLifetime("d"); got != 30*day {
			t.Errorf("the session lasts %s", got)
		}
	})
}

func TestExpiryOfAQueueWithMessagesIsLoggedAndCounted(t *testing.T) {
	onLoggedNode(t, allPorts, func(t *testing.T, n *member, log *recordedLog) {
		c := n.client().declare("empty", rabbit.Table{"x-expires": 2000}).declare("full", rabbit.Table{"x-expires": 2000})
		for range 3 {
			must.Succeed(t, c.Publish("", "full", false, false, rabbit.Publishing{}))
		}
		n.device(hello{id: "d", resume: true, expiry: 2}).on("a", 1).leave()
		n.device(hello{}).put(note("a", "one", 1), note("a", "two", 1))
		until(t, "the queues have expired", func() bool {
			return n.queue("empty") == nil && n.queue("full") == nil && n.queue(mqtt.SessionQueue("d", 1)) == nil
		})
		time.Sleep(time.Minute)
		if got := n.Traffic.Deaths.ExpiredWithQueues(); got != 5 {
			t.Errorf("%d messages are counted, want 5", got)
		}
		if log.count(`level=WARN msg="unused queue has expired`) != 2 || log.count("queue=full messages=3") != 1 {
			t.Error("the log does not name exactly the two queues that had messages")
		}
	})
}
