package broker

import (
	"slices"
	"syscall"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/base/files/vfs/memfs"
	"warren/metadata/base/must"
	"warren/metadata/state"
)

// A node that stops tells its clients why, and leaves the others nothing to wait for: no election, no lease, no promotion.
func TestStopHandsEverythingOver(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		i := slices.IndexFunc(n, func(m *member) bool { return m.meta.IsLeader() })
		leader, other := n[i], n[(i+1)%3]
		c := leader.client().declare("ha", nil)
		leader.awaitMirrors("ha", 2)
		c.publish("ha", "before")
		began := time.Now()
		stopAll(leader)
		fails(t, next(t, c.closed), "CONNECTION_FORCED - broker forced connection closure with reason 'shutdown'")
		c = other.client().declare("new", nil)
		c.publish("ha", "after")
		if took := time.Since(began); took >= other.cfg.Timing.Lease {
			t.Errorf("the others went on after %v", took)
		}
		if r := other.sees(leader); r.Status != state.NodeStopped || !r.Fenced {
			t.Errorf("the others take it for %+v", r)
		}
		c.empties("ha", "before", "after")
	})
}

// A node that stops gives up its vote where the others need that.
func TestLastNodeGoesOn(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		n[0].client().declare("ha", nil).publish("ha", "1")
		n[0].awaitMirrors("ha", 2)
		stopAll(n[0])
		time.Sleep(time.Second)
		stopAll(n[1])
		time.Sleep(10 * time.Second)
		n[2].client().declare("new", nil).publish("ha", "2")
		startAll(n[0], n[1])
		n[0].client().empties("ha", "1", "2")
	})
}

// Stopping needs nobody else.
func TestStopWhileCutOff(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		n[0].client().declare("ha", nil).publish("ha", "1")
		n[0].awaitMirrors("ha", 2)
		n[0].cutOff()
		began := time.Now()
		stopAll(n[0])
		if took := time.Since(began); took > stepDownTimeout+handOverDeadline+announceTimeout+5*time.Second {
			t.Errorf("it stopped after %v", took)
		}
		n[1].awaitMirrors("ha", 1)
		n[1].client().empties("ha", "1")
	})
}

// Over a stop in good order, the disk keeps what is durable and knows exactly what was delivered.
func TestWhatSurvivesARestart(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		c := n[0].client().declare("q", nil)
		_, err := c.QueueDeclare("transient", false, false, false, false, nil)
		must.Succeed(t, err)
		must.Succeed(t, c.QueueBind("q", "", "amq.fanout", false, nil))
		c.publish("q", "acknowledged", "held")
		must.Succeed(t, c.Publish("", "q", false, false, rabbit.Publishing{Body: []byte("transient")}))
		c.publish("q", "untouched")
		must.Succeed(t, c.take("q").Ack(false))
		c.take("q")
		stopAll(n...)
		startAll(n...)
		c = n[0].client()
		must.Succeed(t, c.Publish("amq.fanout", "", false, false, rabbit.Publishing{Body: []byte("routed")}))
		for _, want := range []string{"held", "untouched", "routed"} {
			if d := c.take("q"); string(d.Body) != want || d.Redelivered != (want == "held") {
				t.Errorf("%q, redelivered %v; want %q", d.Body, d.Redelivered, want)
			}
		}
		if n[0].queue("transient") != nil {
			t.Error("a queue that is not durable is still there")
		}
	})
}

// breakDisk has all syncs fail.
func (m *member) breakDisk() {
	m.disk.Fault(func(op memfs.Op) error {
		if op.Kind == memfs.OpSync {
			return syscall.EIO
		}
		return nil
	})
}

// A node whose disk fails says so, so that the others do not wait for its silence, and returns by itself.
func TestDiskFailsAndRecovers(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		if n[0].meta.IsLeader() { // a new leader would first wait to hear from it
			slices.Reverse(n)
		}
		own, c := n[0].client().declare("ha", nil), n[1].client()
		n[0].awaitMirrors("ha", 2)
		c.publish("ha", "1")
		n[0].breakDisk()
		c.publish("ha", "2")
		fails(t, next(t, own.closed), "the node left the cluster temporarily")
		time.Sleep(10 * time.Second)
		if r := n[1].sees(n[0]); r.Status.Up() || !r.Fenced || n[0].Serving() {
			t.Errorf("without a disk it is %+v", r)
		}
		n[0].disk.Fault(nil)
		until(t, "it is back", n[0].Ready)
		n[0].awaitMirrors("ha", 2)
		n[0].client().empties("ha", "1", "2")
	})
}

// What the disk has not taken is not confirmed. The node can be stopped while it waits for the disk, and its next start counts as one
// after a crash.
func TestStopWithAFailedDisk(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		c := n[0].client().declare("q", nil)
		c.publish("q", "1")
		n[0].breakDisk()
		if c.send("q", "2").Wait() {
			t.Error("confirmed without a disk")
		}
		time.Sleep(10 * time.Second)
		n[0].Stop()
		must.Succeed(t, next(t, n[0].ended))
		n[0].disk.Fault(nil)
		brief, err := Start(n[0].config) // it ends before it is up, and does not count
		must.Succeed(t, err)
		must.Succeed(t, brief.closeAll())
		startAll(n...)
		if d := n[0].client().take("q"); string(d.Body) != "1" || !d.Redelivered {
			t.Errorf("%q, redelivered %v", d.Body, d.Redelivered)
		}
	})
}

// Maintenance moves the masters and lasts over a restart; the node's mirrors go on.
func TestDrainedNode(t *testing.T) {
	inCluster(t, 3, "warren.keep_maintenance = true", func(t *testing.T, n []*member) {
		c := n[0].client().declare("ha", nil).declare("single", nil)
		n[0].awaitMirrors("ha", 2)
		must.Succeed(t, n[0].Maintenance.Drain(t.Context()))
		fails(t, next(t, c.closed), maintenanceText)
		if n[1].queue("ha").Master == "rabbit@a" {
			t.Error("the master has stayed")
		}
		n[1].client().publish("single", "1")
		stopAll(n[0])
		n[0].launch()
		time.Sleep(10 * time.Second)
		if _, err := n[0].logIn("guest", "/"); err == nil || !n[0].Maintenance.Active() {
			t.Error("a restart ends the maintenance")
		}
		must.Succeed(t, n[0].Maintenance.Revive(t.Context()))
		n[0].client().empties("single", "1")
	})
}
