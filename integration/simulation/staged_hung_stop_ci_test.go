//go:build ci

package simulation

import (
	"fmt"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"
	"golang.org/x/sys/unix"

	"warren/ctl/admin"
)

func TestStagedStopWhileTheDiskHangsAtTheStart(t *testing.T) {
	stageOn(t, 1, func(t *testing.T, c *Cluster) {
		n := c.Nodes[0]
		must(t, n.Stop())
		defer n.disk.hang()()
		n.Start()
		says(t, []string{fmt.Sprint(n.Stop())}, "exiting without closing")
	})
}

func TestStagedStopWhileTheDiskHangsAfterAFailure(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		_, n, _ := c.roles()
		c.fill(n, "alone", 1)
		mend := n.disk.fail(unix.EIO)
		must(t, n.channel().Publish("", "alone", false, false, rabbit.Publishing{DeliveryMode: rabbit.Persistent}))
		c.logs("the disk still fails")
		defer n.disk.hang()()
		mend()
		time.Sleep(time.Minute) // of virtual time; the next attempt to open the store hangs, and logs nothing
		says(t, []string{fmt.Sprint(n.Stop())}, "exiting without closing")
	})
}

// A message that is larger than the reserve has disk space allocated for it, and nobody can measure the disk meanwhile.
func TestStagedStatusAndStopWhileAnAllocationHangs(t *testing.T) {
	stageOn(t, 1, func(t *testing.T, c *Cluster) {
		n := c.Nodes[0]
		c.fill(n, "alone", 1)
		ch := n.channel()
		defer n.disk.hang()()
		large := rabbit.Publishing{DeliveryMode: rabbit.Persistent, Body: make([]byte, 4<<20)}
		must(t, ch.Publish("", "alone", false, false, large))
		time.Sleep(time.Minute) // of virtual time, in which the node takes samples for its charts
		status, err := answer(n, 5*time.Second, admin.Status, admin.None{})
		if err != nil || status.DiskUnmeasured != "the disk does not respond" {
			t.Errorf("the status says %q of the disk: %v", status.DiskUnmeasured, err)
		}
		says(t, []string{fmt.Sprint(n.Stop())}, "exiting without closing")
	})
}

func TestStagedStopWhileTheStateMachineHangsAtTheStart(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		_, n, _ := c.roles()
		must(t, n.Stop())
		release := n.blockStateMachine()
		defer release()
		n.Start()
		time.Sleep(time.Second)
		began := time.Now()
		says(t, []string{fmt.Sprint(n.Stop())}, "exiting without closing")
		if took := time.Since(began); took > 32*time.Second {
			t.Errorf("the node ends after %v", took)
		}
	})
}
