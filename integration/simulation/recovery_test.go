package simulation

import (
	"fmt"
	"strings"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"
)

func withMinimum(policy string, copies int) string {
	return strings.Replace(policy, "{", fmt.Sprintf(`{"ha-min-in-sync":%d,`, copies), 1)
}

func (c *Cluster) powerOffAll() {
	for _, n := range c.Nodes {
		n.PowerOff()
	}
}

// seesLost waits until the only queue has that figure.
func (n *Node) seesLost(want int) {
	n.c.t.Helper()
	n.c.await(time.Minute, fmt.Sprint(want, " messages count as lost"), func() error {
		if got := n.running(1)[0].Lost; got != uint64(want) {
			return fmt.Errorf("%d do", got)
		}
		return nil
	})
}

// consumeAll consumes the queue or stream q until nothing more comes.
func (n *Node) consumeAll(args rabbit.Table) (bodies []string) {
	ch := n.channel()
	defer ch.Close()
	must(n.c.t, ch.Qos(1000, 0, false))
	deliveries, err := ch.Consume("q", "", false, false, false, false, args)
	must(n.c.t, err)
	for {
		select {
		case d := <-deliveries:
			bodies = append(bodies, string(d.Body))
			must(n.c.t, d.Ack(false))
		case <-time.After(2 * time.Second):
			return bodies
		}
	}
}

func TestStagedForgottenRemovalStaysRemoved(t *testing.T) {
	stagePurge(t, 3, func(_ *testing.T, c *Cluster, purge func()) {
		forget := c.Nodes[0].remember(storeDir)
		purge()
		c.powerOffAll()
		forget()
		for _, n := range c.Nodes {
			n.PowerOn()
		}
		c.Nodes[0].delivers()
	})
}

// The only mirror is so late that it has lost its place.
func TestStagedReplacedCopyKeepsItsEnd(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		other, master, mirror := c.roles()
		must(t, setPolicy(master, placed(master, mirror)))
		c.fill(master, "q", 0)
		master.store("one")
		forget := master.remember(storeDir)
		master.store("two")
		c.powerOffAll()
		forget()
		master.PowerOn()
		other.PowerOn()
		master.delivers("one")
		must(t, setPolicy(master, placed(master, other)))
		master.seesInSync(1)
		mirror.PowerOn()
		time.Sleep(time.Minute)
		master.delivers("two")
		master.seesLost(0)
	})
}

func TestStagedClientsWaitForABoundedTime(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		other, master, mirror := c.roles()
		must(t, setPolicy(master, placed(master, mirror)))
		c.fill(master, "q", 1)
		c.powerOffAll()
		patient := *mirror.conf
		patient.Timing.RecoveryWait, mirror.conf = time.Hour, &patient
		mirror.PowerOn()
		other.PowerOn()
		ch, began := mirror.channel(), time.Now()
		_, err := ch.QueueDeclarePassive("q", true, false, false, false, nil)
		if err == nil || !strings.Contains(err.Error(), "404") || time.Since(began).Round(time.Minute) != time.Minute {
			t.Errorf("after %v the answer is %v", time.Since(began), err)
		}
	})
}

// The mirror dies a moment earlier, so only the master vouches. Its disk is then set back, without a power failure.
func TestStagedMirrorThatLeftEarlierKeepsItsLongerEnd(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		_, master, mirror := c.roles()
		must(t, setPolicy(master, placed(master, mirror)))
		c.fill(master, "q", 0)
		master.store("one")
		forget := master.remember(storeDir)
		master.store("two")
		mirror.Kill()
		master.seesInSync(0)
		master.Kill()
		forget()
		mirror.Start()
		master.Start()
		time.Sleep(time.Minute)
		master.delivers("one", "two")
	})
}
