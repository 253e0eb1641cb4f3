package simulation

import (
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/broker/config"
)

func declareFanout(t *testing.T, ch *rabbit.Channel) {
	t.Helper()
	must(t, ch.ExchangeDeclare("x", "fanout", true, false, false, false, nil))
}

// Declarations that change nothing do not wait for other nodes.
func TestStagedRedeclareAsksNobody(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, other, _ := c.roles()
		ch := other.channel()
		declareFanout(t, ch)
		declareFanout(t, ch)
		defer c.cutBetween(leader, other)()
		began := time.Now()
		declareFanout(t, ch)
		if took := time.Since(began); took > 10*time.Millisecond {
			t.Errorf("it took %v", took)
		}
	})
}

func silentFailover(t *testing.T, timing config.Timing, leads bool, after time.Duration) time.Duration {
	c := New(t, Options{
		Nodes: 3, Path: Path{Latency: 100 * time.Microsecond}, Disk: Speed{Sync: time.Millisecond},
		Configure: func(c *config.Config) { c.Timing = timing },
	})
	for _, n := range c.Nodes {
		n.Start()
	}
	leader, master, other := c.roles()
	if leads {
		master = leader
	}
	must(t, setPolicy(master, mirrored))
	c.fill(master, "q", 10)
	other.seesInSync(2)
	ch := other.channel()
	time.Sleep(2*time.Second + after)
	defer c.cut(master.touches)()
	began := time.Now()
	if !send(t, ch, 10)() {
		t.Fatal("the message was not confirmed")
	}
	return time.Since(began)
}
