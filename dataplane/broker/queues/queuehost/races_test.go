package queuehost

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/broker/brokertest"
	"warren/dataplane/link"
	"warren/dataplane/origin"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

// bodies takes all messages of a queue.
func (w *world) bodies(id backingqueue.ID) (all []string) {
	w.t.Helper()
	reader := w.all()[slices.IndexFunc(w.all(), func(n *node) bool { return !n.isClosed() })]
	for d := reader.get(id); d != nil; d = reader.get(id) {
		all = append(all, string(d.Message.Body))
	}
	return all
}

// A lease may end between two looks at the clock. Whichever of them finds it, the master says nothing to clients from then on, and nothing is
// lost or said twice.
func TestLeaseEndsBetweenTwoLooks(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a := w.nodes[0]
		w.SetPolicy("^q$", mirrored)
		q := w.declare(a, "q")
		w.synced(q, 2)
		for most := range 10 {
			looks, missing := 0, false
			a.set(func(a *node) {
				a.look = func() bool { looks++; missing = looks > most; return !missing }
				a.sent = func() {
					if missing {
						t.Errorf("a client was told something after look %d had found that the lease is over", looks)
					}
				}
			})
			number := a.publish(q, fmt.Sprint(most))
			got := a.call(q, func(core *origin.Attachment) (uint64, error) { return core.Get(channel, true) })
			time.Sleep(time.Second)
			a.set(func(a *node) { a.look, a.sent = nil, nil })
			w.until("both are answered", func() bool { return a.confirmed(q, number) && got() != nil })
			if d := got().Get; d == nil || string(d.Message.Body) != fmt.Sprint(most) {
				t.Errorf("after %d looks: got %+v", most, d)
			}
		}
		if left := w.bodies(q); len(left) != 0 {
			t.Errorf("left over: %q", left)
		}
	})
}

// While a master moves, its node or the target's dies. Who is left is master, whoever decides first, and nothing that was confirmed is gone.
func TestDeathDuringAMove(t *testing.T) {
	for _, dies := range []int{0, 1} {
		for _, decided := range []bool{false, true} {
			t.Run(fmt.Sprintf("node %d, moved %t", dies, decided), func(t *testing.T) {
				inWorld(t, 3, func(t *testing.T, w *world) {
					a, c := w.nodes[0], w.nodes[2]
					w.SetPolicy("^q$", mirrored)
					q := w.declare(a, "q")
					w.synced(q, 3)
					w.fill(c, q, 10)
					if !decided {
						w.holdBack(func(cmd state.Command) bool { _, transfer := cmd.(*state.TransferMaster); return transfer })
					}
					w.must(Remote{Caller: a.links}.Move(t.Context(), brokertest.Self, uint64(q), "b"))
					during := c.publish(q, "during")
					w.kill(w.nodes[dies])
					w.holdBack(nil)
					after := c.publish(q, "after")
					w.until("the publisher continues", func() bool { return c.confirmed(q, during) && c.confirmed(q, after) })
					if got := w.bodies(q); len(got) != 12 || !slices.Equal(got[10:], []string{"during", "after"}) {
						t.Errorf("the queue holds %q", got)
					}
				})
			})
		}
	}
}

// A mirror gives its place to a node without a copy. Whoever dies while that one is filled, nothing is lost, and there are two copies in the end.
func TestMirrorGivesItsPlace(t *testing.T) {
	const messages, size = 50, 10 << 10
	for _, dies := range []int{-1, 0, 1, 2} {
		t.Run(fmt.Sprint("node ", dies), func(t *testing.T) {
			inWorld(t, 3, func(t *testing.T, w *world) {
				a := w.nodes[0]
				a.set(func(a *node) { a.leader = true })
				w.Must(&state.SetDraining{Node: "c", On: true})
				w.SetPolicy("^q$", `{"ha-mode":"exactly","ha-params":2,"ha-sync-mode":"automatic"}`)
				q := w.declare(a, "q")
				for i := range messages {
					a.publish(q, fmt.Sprint(i, strings.Repeat("x", size)))
				}
				w.synced(q, 2)
				w.Must(&state.SetDraining{Node: "c"})
				w.Must(&state.MoveMirror{Queue: uint64(q), From: "b", To: "c"})
				w.until("the new copy is being filled", func() bool { return w.nodes[2].messages(q) > 0 })
				if dies >= 0 {
					w.kill(w.nodes[dies])
					time.Sleep(time.Second)
					w.restart(dies)
				}
				w.until("there are two copies", func() bool { return len(w.record(q).Members) == 2 })
				w.synced(q, 2)
				if _, member := w.record(q).Member("b"); dies < 0 && member {
					t.Error("the old mirror is still there")
				}
				if got := w.bodies(q); len(got) != messages {
					t.Errorf("the queue holds %d messages of %d", len(got), messages)
				}
			}, func(cfg *Config) { cfg.SyncMaxThroughput, cfg.SyncBatch = 10*size, 1 })
		})
	}
}

// A mirror that is filled loses its link, or its process, in the middle of the copy. It is filled in the end, with each message once.
func TestJoinerIsCutOff(t *testing.T) {
	const messages, size = 100, 10 << 10
	limit := func(cfg *Config) { cfg.SyncMaxThroughput, cfg.SyncBatch = 10*size, 1 } // ten seconds
	for name, harm := range map[string]func(w *world){
		"link": func(w *world) { w.nodes[0].links.Reset("b") },
		"node": func(w *world) { w.restart(1) },
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 2, func(t *testing.T, w *world) {
				a := w.nodes[0]
				q := w.declare(a, "q")
				body := strings.Repeat("x", size)
				for i := range messages {
					a.publish(q, fmt.Sprint(i, body))
				}
				synctest.Wait() // until then they go to the mirror as they come
				w.SetPolicy("^q$", mirrored)
				began := time.Now()
				for range 3 {
					w.until("some of it is copied", func() bool {
						n := w.all()[1].messages(q)
						return n > 0 && n < messages
					})
					time.Sleep(time.Second)
					harm(w)
				}
				w.synced(q, 2)
				if took := time.Since(began); took < 9*time.Second {
					t.Errorf("%d bytes were copied in %v, faster than allowed", messages*size, took)
				}
				w.kill(a)
				got := w.bodies(q)
				if len(got) != messages || !slices.IsSortedFunc(got, func(x, y string) int { return number(x) - number(y) }) {
					t.Errorf("the mirror holds %d messages of %d, or in another order", len(got), messages)
				}
			}, limit)
		})
	}
}

// number is what a body begins with.
func number(body string) (n int) {
	_, _ = fmt.Sscan(body, &n)
	return n
}

// With ha-sync-strategy blocking, clients wait until the mirrors are filled, and are served in their order then.
func TestBlockingSynchronisation(t *testing.T) {
	const size = 10 << 10
	inWorld(t, 2, func(t *testing.T, w *world) {
		a := w.nodes[0]
		q := w.declare(a, "q")
		for range 20 {
			a.publish(q, strings.Repeat("x", size))
		}
		synctest.Wait()
		w.SetPolicy("^q$", `{"ha-mode":"all","ha-sync-mode":"automatic","ha-sync-strategy":"blocking"}`)
		w.until("the copy has begun", func() bool { return w.nodes[1].messages(q) > 0 })
		first, second := a.publish(q, "1"), a.publish(q, "2")
		w.until("a client is served", func() bool { return a.confirmed(q, first) })
		if m, _ := w.record(q).Member("b"); !m.Synchronised {
			t.Error("a publish was confirmed during the copy")
		}
		w.until("the next one is, too", func() bool { return a.confirmed(q, second) })
		if got := w.bodies(q); len(got) != 22 || got[20] != "1" || got[21] != "2" {
			t.Errorf("the queue holds %d messages, the last %q", len(got), got[len(got)-1])
		}
	}, func(cfg *Config) { cfg.SyncMaxThroughput, cfg.SyncBatch = size, 1 })
}

// A move that the policy asks for and that never succeeds is tried less and less often, since each attempt stops the queue for a moment.
func TestMovesThatFail(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a := w.nodes[0]
		w.SetPolicy("^q$", mirrored)
		q := w.declare(a, "q")
		w.synced(q, 2)
		w.Fail(func(cmd state.Command) error {
			if _, transfer := cmd.(*state.TransferMaster); transfer {
				return errBroken
			}
			return nil
		})
		w.SetPolicy("^q$", `{"ha-mode":"nodes","ha-params":["b"]}`)
		time.Sleep(10 * time.Minute)
		if n := proposed[*state.KeepMaster](w); n < 5 || n > 20 {
			t.Errorf("%d moves in ten minutes", n)
		}
		w.fill(a, q, 5)
		w.Fail(nil)
		w.until("b is master", func() bool { return w.record(q).Master == "b" })
	})
}

// What a master delivered before its death may have been told to nobody. So its successor marks what it delivers.
func TestRedeliveredAfterAFailover(t *testing.T) {
	for _, fenced := range []bool{true, false} {
		inWorld(t, 3, func(t *testing.T, w *world) {
			a, c := w.nodes[0], w.nodes[2]
			w.SetPolicy("^q$", mirrored)
			q := w.declare(a, "q")
			w.synced(q, 3)
			w.fill(c, q, 1)
			a.close()
			w.Must(&state.NodesDown{Nodes: []state.DownNode{{Node: a.id.Name, Incarnation: 1, Reason: state.ReasonFailure, Fenced: fenced}}})
			if d := c.get(q); d == nil || !d.Redelivered {
				t.Errorf("its end is proved: %t; got %+v", fenced, d)
			}
		})
	}
}

// A client's node that dies gives its messages back, and another consumer gets them.
func TestConsumersNodeDies(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		a, b, c := w.nodes[0], w.nodes[1], w.nodes[2]
		q := w.declare(a, "q")
		w.fill(a, q, 5)
		b.consume(q, origin.Consume{Tag: "t", Prefetch: 3})
		if got := b.deliveries(q); len(got) != 3 {
			t.Fatalf("%d messages were delivered, want 3", len(got))
		}
		c.consume(q, origin.Consume{Tag: "t"})
		c.deliveries(q)
		w.kill(b)
		got := c.deliveries(q)
		if len(got) != 3 || !got[0].Redelivered || string(got[0].Message.Body) != "0" {
			t.Errorf("given back: %+v", got)
		}
	})
}

// An auto-delete queue goes with its last consumer, and one that expires when nobody has used it for that time, and not before.
func TestQueuesEndByThemselves(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a, b := w.nodes[0], w.nodes[1]
		w.SetPolicy("^expires$", `{"expires":60000}`)
		used := backingqueue.ID(w.Must(&state.DeclareQueue{Vhost: "/", Name: "used", AutoDelete: true, Node: a.id.Name}).Queue)
		expires := w.declare(a, "expires")
		b.consume(used, origin.Consume{Tag: "t"})
		w.until("the metadata know of the consumer", func() bool { return w.record(used).HadConsumers })
		time.Sleep(59 * time.Second)
		if w.record(used) == nil || w.record(expires) == nil {
			t.Fatal("a queue has gone too early")
		}
		b.get(expires)
		b.call(used, func(core *origin.Attachment) (uint64, error) { return core.Cancel(channel, "t") })
		synctest.Wait()
		if w.record(used) != nil {
			t.Error("the auto-delete queue is left")
		}
		time.Sleep(59 * time.Second)
		if w.record(expires) == nil {
			t.Error("a queue expired though it was used")
		}
		time.Sleep(2 * time.Second)
		synctest.Wait()
		if w.record(expires) != nil {
			t.Error("a queue that nobody uses is left")
		}
	})
}

// A mirror that comes back dies while it is let in. The master needed its lease from then on, and needs it no more.
func TestJoinerDies(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a := w.nodes[0]
		w.SetPolicy("^q$", mirrored)
		q := w.declare(a, "q")
		w.synced(q, 2)
		asked := false
		w.holdBack(func(cmd state.Command) bool {
			_, ready := cmd.(*state.MirrorReady)
			asked = asked || ready
			return ready
		})
		b := w.restart(1)
		w.until("the mirror is let in", func() bool { return asked })
		a.lease(b, false)
		number := a.publish(q, "1")
		time.Sleep(10 * time.Second)
		if a.confirmed(q, number) {
			t.Error("confirmed without a lease of the joiner, which may be in the view by now")
		}
		w.kill(b)
		w.until("the publish is confirmed", func() bool { return a.confirmed(q, number) })
		w.holdBack(nil)
	})
}

// The master of an auto-delete queue dies with the node of its only consumer: its successor knows that there was one, and the queue ends.
func TestAutoDeleteAfterAFailover(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		a, b := w.nodes[0], w.nodes[1]
		w.SetPolicy("^q$", mirrored)
		q := backingqueue.ID(w.Must(&state.DeclareQueue{Vhost: "/", Name: "q", Durable: true, AutoDelete: true, Node: a.id.Name}).Queue)
		w.synced(q, 3)
		a.consume(q, origin.Consume{Tag: "t"})
		w.until("the metadata know of the consumer", func() bool { return w.record(q).HadConsumers })
		w.kill(a)
		w.until("the queue is gone", func() bool { return w.record(q) == nil && len(b.host.all()) == 0 })
	})
}

// A proposal to let a mirror in may be refused, because the queue has just changed. Then the master needs no lease of it, and lets it in when it
// asks again.
func TestJoinerIsRefused(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a, b := w.nodes[0], w.nodes[1]
		q := w.declare(a, "q")
		w.Fail(func(cmd state.Command) error {
			if _, ready := cmd.(*state.MirrorReady); ready {
				a.lease(b, false) // so that it is not let in again at once
				return &state.Error{Code: state.CodeStale}
			}
			return nil
		})
		w.SetPolicy("^q$", mirrored)
		w.until("the mirror was refused", func() bool { return proposed[*state.MirrorReady](w) > 0 })
		w.Fail(nil)
		number := a.publish(q, "1")
		w.until("a publish is confirmed", func() bool { return a.confirmed(q, number) })
		a.lease(b, true)
		w.synced(q, 2)
	})
}

// A frame of a synchronisation that names no queue is a fault of the other node, whose link is closed; nothing else suffers.
func TestMalformedSyncFrame(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a, b := w.nodes[0], w.nodes[1]
		peer, ok := b.links.Peer(a.id.Name)
		if !ok {
			t.Fatal("no link")
		}
		before, _ := a.links.Peer("b")
		_, err := b.links.Queue(peer.ID, link.Flow{Lane: LaneSync}, FrameSync, []byte{0x80})
		w.must(err)
		b.links.Flush(peer.ID)
		w.until("there is another link", func() bool {
			now, up := a.links.Peer("b")
			return up && now.ID != before.ID
		})
	})
}

// The metadata stand still when an auto-delete queue gets its first consumer. The next master must know of that consumer nevertheless.
func TestFirstConsumerIsRecordedAfterAnOutageOfTheMetadata(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a := w.nodes[0]
		w.SetPolicy("^q$", mirrored)
		q := backingqueue.ID(w.Must(&state.DeclareQueue{Vhost: "/", Name: "q", Durable: true, AutoDelete: true, Node: a.id.Name}).Queue)
		w.synced(q, 2)
		w.holdBack(everyCommand)
		a.consume(q, origin.Consume{Tag: "t"})
		time.Sleep(2 * proposeTimeout)
		w.holdBack(nil)
		time.Sleep(proposeTimeout)
		if !w.record(q).HadConsumers {
			t.Error("the record does not know of the consumer")
		}
	})
}
