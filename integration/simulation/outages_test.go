package simulation

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
)

// explainsOutage waits until why has a clause about the queue q, and checks that the doctor has the same one.
func (n *Node) explainsOutage(format string, args ...any) {
	n.c.t.Helper()
	clause := fmt.Sprintf(format, args...)
	n.c.await(15*time.Second, "why says that the queue "+clause, func() error {
		if said := n.why(); !strings.Contains(said, "The queue is down, and "+clause) {
			return fmt.Errorf("it says %s", said)
		}
		return nil
	})
	d, err := n.diagnose()
	must(n.c.t, err)
	agrees := func(f admin.Finding) bool {
		return f.Kind == "queues_down" && strings.HasPrefix(f.Subjects[0].Detail, clause)
	}
	if !slices.ContainsFunc(d.Findings, agrees) {
		n.c.t.Errorf("the doctor does not say that the queue %s: %+v", clause, d.Findings)
	}
}

// continuesOn checks that the queue q next runs on the node, after at least one time and at most another.
func (c *Cluster) continuesOn(n *Node, earliest, latest time.Duration) {
	c.t.Helper()
	began, master := time.Now(), ""
	c.Eventually(latest, "the queue continues", func() bool {
		q, _ := c.witness.record("q")
		master = masterOf(q)
		return master != ""
	})
	if took := time.Since(began); master != n.Name() || took < earliest {
		c.t.Errorf("the queue continues on %s after %v, want %s after at least %v", master, took, n.Name(), earliest)
	}
}

// The follower of a quorum queue with two members is complete, so the queue needs no majority to continue, but only to confirm.
func TestStagedOutageOfAQuorumQueueWithTwoMembers(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		master := c.Nodes[0]
		args := rabbit.Table{"x-queue-type": "quorum", "x-quorum-initial-group-size": 2}
		_, err := master.channel().QueueDeclare("q", true, false, false, false, args)
		must(t, err)
		master.seesInSync(1)
		master.store("one")
		q, _ := c.witness.record("q")
		follower, third := c.Nodes[1], c.Nodes[2]
		if _, member := q.Member(third.Name()); member {
			follower, third = third, follower
		}
		master.Kill()
		follower.Kill()
		follower.Start()
		third.explainsOutage("continues by itself from the copy on %s after warren.recovery_wait, or sooner if %s returns",
			follower.Name(), master.Name())
		if said := third.why(); strings.Contains(said, "promote") || !strings.Contains(said, "confirms no publishes until") {
			t.Errorf("why says %s", said)
		}
		wait := follower.conf.Timing.RecoveryWait
		c.continuesOn(follower, wait-5*time.Second, wait+proposalTime)
		master.Start()
		third.seesInSync(1)
		third.delivers("one")
	})
}
