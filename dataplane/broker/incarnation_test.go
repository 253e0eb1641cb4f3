package broker

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"warren/dataplane/broker/queues/messageadmin/quarantine"
	"warren/dataplane/message"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/must"
	"warren/metadata/state"
)

// A node that is cut off confirms nothing and sends its clients away. It returns as a new incarnation, without what they had held.
func TestMinority(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		c := n[0].client().declare("ha", nil)
		_, err := c.QueueDeclare("exclusive", false, false, true, false, nil)
		must.Succeed(t, err)
		n[0].awaitMirrors("ha", 2)
		c.publish("ha", "held")
		c.take("ha")
		before, heal := n[1].sees(n[0]).Incarnation, n[0].cutOff()
		if c.send("ha", "in the minority").Wait() {
			t.Error("confirmed by a node that is cut off")
		}
		fails(t, next(t, c.closed), "the node is paused")
		n[1].client().publish("ha", "in the majority")
		if _, err := n[0].logIn("guest", "/"); err == nil || n[1].Reachable("rabbit@a") {
			t.Error("it takes clients, or counts as reachable")
		}
		heal()
		until(t, "a new incarnation serves", func() bool { return n[0].sees(n[0]).Incarnation > before && n[0].Ready() })
		n[0].awaitMirrors("ha", 2)
		n[0].client().empties("ha", "held", "in the majority")
		if n[0].queue("exclusive") != nil {
			t.Error("an exclusive queue outlives its client")
		}
	})
}

// A link that breaks and comes again costs no incarnation, no client and no message.
func TestLinksAreReset(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		n[0].client().declare("ha", nil)
		n[0].awaitMirrors("ha", 2)
		c, view := n[1].client(), n[0].queue("ha").ViewVersion
		deliveries := c.consume("ha")
		for _, body := range []string{"1", "2", "3"} {
			confirm := c.send("ha", body)
			n[0].links.Reset("rabbit@b")
			d := next(t, deliveries)
			must.Succeed(t, d.Ack(false))
			if string(d.Body) != body || !confirm.Wait() {
				t.Fatalf("got %q for %q", d.Body, body)
			}
			time.Sleep(5 * time.Second)
		}
		if q := n[0].queue("ha"); q.ViewVersion != view {
			t.Errorf("the view has changed: %+v", q.Members)
		}
	})
}

// What a queue that is gone has left on a disk is neither deleted nor given to a new queue of its name. An operator can have it.
func TestQueueIsDeletedInANodesAbsence(t *testing.T) {
	inCluster(t, 3, "warren.keep_deleted = 0", func(t *testing.T, n []*member) {
		c := n[0].client().declare("ha", nil)
		n[0].awaitMirrors("ha", 2)
		c.publish("ha", "1", "2")
		stopAll(n[2])
		_, err := c.QueueDelete("ha", false, false, false)
		must.Succeed(t, err)
		c.declare("ha", nil)
		startAll(n[2])
		c.empties("ha")
		sets, err := n[2].Salvage.Sets()
		if err != nil || len(sets) != 1 {
			t.Fatalf("set aside: %+v, %v", sets, err)
		}
		_, err = n[2].Salvage.Publish(t.Context(), quarantine.Request{Set: sets[0].Name, VHost: "/", Queue: "ha"})
		must.Succeed(t, err)
		c.empties("ha", "1", "2")
	})
}

// A starting node has copies that it has not opened yet. If their queue is deleted then, they fare as if the node had still been away.
func TestQueueIsDeletedBeforeItsCopyIsOpened(t *testing.T) {
	for forGood, quarantined := range map[bool]int{false: 1, true: 0} {
		inCluster(t, 2, "", func(t *testing.T, n []*member) {
			n[0].client().declare("q", nil)
			id, disk := backingqueue.ID(n[0].queue("q").ID), n[1].storage.Store()
			stale, _, err := disk.Open(id, backingqueue.Options{Durable: true})
			must.Succeed(t, err)
			_, err = stale.Append(backingqueue.Entry{Seq: 1, Message: message.Message{Persistent: true, Body: []byte("1")}})
			must.Succeed(t, errors.Join(err, stale.Close()))

			n[0].do(&state.DeleteQueue{Vhost: "/", Name: "q", Permanent: forGood})
			until(t, "the copy has left the store", func() bool { return !disk.Has(id) })
			if sets, err := n[1].Salvage.Sets(); err != nil || len(sets) != quarantined {
				t.Errorf("deleted for good: %v; quarantined: %+v, %v", forGood, sets, err)
			}
		})
	}
}

// When all nodes stop at once, the cluster takes the last stop for a death. Such deaths must not add up until a shovel is held back.
func TestOrderlyStopClearsTheDeathsOfAShovel(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		n[0].client().declare("from", nil).declare("to", nil)
		n[0].do(n[0].checkedShovel(`"src-uri":"amqp://","src-queue":"from","dest-uri":"amqp://","dest-queue":"to"`))
		for i, step := range []struct {
			end     func(...*member)
			crashes int
		}{{crashAll, 1}, {crashAll, 2}, {stopAll, 0}} {
			step.end(n...)
			startAll(n...)
			if got := n[0].shovelRecord().Crashes; got != step.crashes {
				t.Fatalf("after restart %d, %d deaths are counted, want %d", i+1, got, step.crashes)
			}
		}
	})
}

// Changes of users and virtual hosts reach the connections that are open, on every node, and no others.
func TestAccessIsTakenAway(t *testing.T) {
	inCluster(t, 2, "", func(t *testing.T, n []*member) {
		allow := func(user, pattern string) state.Command {
			return &state.SetPermission{Permission: state.Permission{User: user, Vhost: "v", Configure: pattern, Write: pattern, Read: pattern}}
		}
		n[0].do(&state.AddVhost{Name: "v"}, &state.PutUser{Create: true, User: state.User{Name: "u", PasswordHash: state.HashPassword([4]byte{}, "u")}},
			allow("u", ".*"), allow("guest", ".*"))
		user, err := n[1].logIn("u", "v")
		must.Succeed(t, err)
		guest, err := n[1].logIn("guest", "v")
		must.Succeed(t, err)
		bystander := n[1].client()
		user.declare("q", nil).empties("q")

		n[0].do(allow("u", "^$"))
		_, _, err = user.Get("q", true)
		fails(t, err, "ACCESS_REFUSED")
		n[0].do(&state.DeleteUser{Name: "u"})
		fails(t, next(t, user.closed), "user 'u'")
		guest.publish("q", "1")
		n[0].do(&state.DeleteVhost{Name: "v"})
		fails(t, next(t, guest.closed), "vhost 'v'")
		bystander.declare("q", nil).empties("q")
	})
}

// A node that was forgotten does not come back with what it had. With an empty disk it does.
func TestForgottenNode(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		n[2].client().declare("single", nil).declare("ha", nil).publish("ha", "1")
		n[2].awaitMirrors("ha", 2)
		stopAll(n[2])
		until(t, "it is down", func() bool { return !n[0].sees(n[2]).Status.Up() })
		if only := n[0].Maintenance.OnlyCopies("rabbit@c"); len(only) != 1 || only[0].Name != "single" {
			t.Errorf("queues that would be lost: %v", only)
		}
		must.Succeed(t, n[0].Maintenance.Forget(t.Context(), "rabbit@c"))
		if members, err := n[0].Members(); len(members) != 2 || n[0].queue("single") != nil {
			t.Errorf("members %v, %v; its queue: %v", members, err, n[0].queue("single"))
		}
		n[2].launch()
		fails(t, next(t, n[2].ended), "it was forgotten there")
		n[2].format()
		startAll(n[2])
		n[2].awaitMirrors("ha", 2)
		n[2].client().empties("ha", "1")
	})
}

// Two empty disks do not outvote the one that has the data; the operator is told what to do.
func TestMajorityHasLostItsDisks(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		for _, m := range n {
			m.members.AnnounceStop() // so that none takes over the votes of another
		}
		stopAll(n...)
		n[1].format()
		n[2].format()
		n[0].config.RecoverCommand = "warren recover"
		for _, m := range n {
			m.launch()
		}
		until(t, "it says why it waits", func() bool {
			return strings.Contains(n[0].WaitReason(), "warren recover --lost rabbit@b --lost rabbit@c")
		})
		if slices.ContainsFunc(n, (*member).Serving) {
			t.Error("a node serves")
		}
	})
}

// A witness has neither clients nor copies, and its vote lets one of a pair go on.
func TestWitnessVotes(t *testing.T) {
	withComputers(t, 3, "", func(t *testing.T, n []*member) {
		n[2].config.Witness = true
		startAll(n...)
		n[0].policy("^ha", `{"ha-mode":"all"}`)
		n[0].client().declare("ha", nil)
		n[0].awaitMirrors("ha", 1)
		if _, err := n[2].logIn("guest", "/"); err == nil || len(n[0].queue("ha").Members) != 2 {
			t.Error("the witness has a client or a copy")
		}
		n[0].cutOff()
		n[1].client().publish("ha", "1")
		n[2].cutOff()
		until(t, "a witness that is alone is not ready", func() bool { return !n[2].Ready() })
	})
}

// A fault that keeps coming back does not keep the cluster busy; after a good minute it is forgiven.
func TestPausesBetweenIncarnations(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		fail := func() time.Duration {
			inc, began := n[0].current.Load(), time.Now()
			inc.cancel(errors.New("a defect"))
			until(t, "the next one serves", func() bool { return n[0].current.Load() != inc && n[0].Ready() })
			return time.Since(began)
		}
		var pauses []time.Duration
		for range 10 {
			pauses = append(pauses, fail())
		}
		time.Sleep(61 * time.Second)
		if later := fail(); pauses[0] > time.Second || pauses[9].Truncate(time.Second) != 10*time.Second || later > time.Second {
			t.Errorf("pauses %v, and later %v", pauses, later)
		}
	})
}
