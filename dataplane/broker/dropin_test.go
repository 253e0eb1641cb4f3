package broker

import (
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/broker/config"
	"warren/metadata/base/must"
)

func TestDefaultPrefetch(t *testing.T) {
	for conf, want := range map[string]int{"warren.default_prefetch.global = false": 4, "warren.default_prefetch.global = true": 2} {
		inCluster(t, 1, "warren.default_prefetch.count = 2\n"+conf, func(t *testing.T, n []*member) {
			c := n[0].client().declare("a", nil).declare("b", nil)
			c.publish("a", "1", "2", "3")
			c.publish("b", "1", "2", "3")
			a, b, got := c.consume("a"), c.consume("b"), 0
			for quiet := false; !quiet; {
				select {
				case <-a:
					got++
				case <-b:
					got++
				case <-time.After(10 * time.Second):
					quiet = true
				}
			}
			if got != want {
				t.Errorf("%s: two consumers hold %d messages, want %d", conf, got, want)
			}
		})
	}
}

func TestIdleArgumentsInASecondDeclaration(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		c := n[0].client()
		for kind, idle := range map[string]rabbit.Table{
			"quorum":  {"x-queue-mode": "lazy", "x-max-priority": 5, "x-queue-version": 2},
			"stream":  {"x-message-ttl": 1000},
			"classic": {"x-delivery-limit": 3},
		} {
			idle["x-queue-type"] = kind
			c.declare(kind, rabbit.Table{"x-queue-type": kind}).declare(kind, idle)
			_, err := n[0].client().QueueDeclare("new-"+kind, true, false, false, false, idle)
			fails(t, err, "invalid arg")
			idle["x-max-length-bytes"] = 5
			_, err = n[0].client().QueueDeclare(kind, true, false, false, false, idle)
			fails(t, err, "inequivalent arg 'x-max-length-bytes'")
		}
		c.declare("target", rabbit.Table{"x-quorum-target-group-size": 3})
		c.declare("text", rabbit.Table{"x-queue-type": "quorum", "x-delivery-limit": "3"})
		c.publish("stream", "m")
		must.Succeed(t, c.Qos(1, 0, false))
		from, err := c.Consume("stream", "", false, false, false, false, rabbit.Table{"x-stream-offset": []byte("first")})
		must.Succeed(t, err)
		if d := next(t, from); string(d.Body) != "m" {
			t.Errorf("an offset in bytes gave %q", d.Body)
		}
	})
}

func TestConfiguredGroupSize(t *testing.T) {
	inCluster(t, 3, "quorum_queue.initial_cluster_size = 1", func(t *testing.T, n []*member) {
		quorum := rabbit.Table{"x-queue-type": "quorum"}
		n[0].client().declare("one", quorum).declare("three", rabbit.Table{"x-queue-type": "quorum", "x-quorum-initial-group-size": 3})
		n[0].awaitMirrors("three", 2)
		if mirrors, _ := n[0].queue("one").Mirrors(); len(mirrors) != 0 {
			t.Errorf("a group of one has the mirrors %v", mirrors)
		}
		stopAll(n[1])
		n[1].config.QueueTypes.GroupSize = 0
		startAll(n[1])
		n[1].client().declare("one", quorum)
	})
}

func TestConfiguredMemoryTotal(t *testing.T) {
	inCluster(t, 1, "total_memory_available_override_value = 2GiB", func(t *testing.T, n []*member) {
		n[0].Alarms.SetMemoryLimit(config.Limit{Relative: 0.75})
		if got := n[0].Alarms.MemoryLimit(); got != 3<<29 {
			t.Errorf("three quarters of 2 GiB are %d bytes", got)
		}
	})
}
