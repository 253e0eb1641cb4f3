package queuehost

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"warren/dataplane/base/memory"
	"warren/dataplane/broker/declare"
	"warren/dataplane/door"
	"warren/dataplane/message"
	"warren/dataplane/message/property"
	"warren/dataplane/origin"
	"warren/dataplane/queue/selection"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

// declareWith makes a durable queue with arguments, as a client of a node does.
func (w *world) declareWith(n *node, name string, arguments door.Table) backingqueue.ID {
	w.t.Helper()
	owner := state.Owner{Node: n.id.Name, Incarnation: n.id.Incarnation, Connection: 1}
	cmd, err := declare.Queue("/", door.QueueDeclare{Name: name, Durable: true, Arguments: arguments}, owner, declare.Node{Name: n.id.Name}, 0)
	w.must(err)
	return backingqueue.ID(w.Must(cmd).Queue)
}

// storeMessage publishes a message as persistent, and waits for its confirm.
func (w *world) storeMessage(n *node, id backingqueue.ID, m message.Message) {
	w.t.Helper()
	var number uint64
	var err error
	m.Persistent = true
	n.attachment(id).do(func(core *origin.Attachment) { number, err = core.Publish(channel, m) })
	w.must(err)
	w.until("the message is confirmed", func() bool { return n.confirmed(id, number) })
}

// search has a node do one step of a search, and also returns the body and the state of each hit.
func (n *node) search(id backingqueue.ID, step selection.Step) (found selection.StepResult, hits []string) {
	n.w.t.Helper()
	step.Queue, step.Detail, step.Truncate = uint64(id), selection.Contents, 100
	found, err := Remote{Caller: n.links}.Search(n.w.t.Context(), n.id.Name, &step)
	n.w.must(err)
	for _, hit := range found.Hits {
		hits = append(hits, fmt.Sprintf("%s %v", hit.Content.Body, hit.State))
	}
	return found, hits
}

func TestSearchEndsWhereTheQueueEndedWhenItBegan(t *testing.T) {
	pool := memory.NewPool(2 * selection.StepBytes)
	inWorld(t, 1, func(t *testing.T, w *world) {
		a := w.nodes[0]
		q := w.declare(a, "q")
		w.fill(a, q, 3)
		a.consume(q, origin.Consume{Tag: "c", Prefetch: 1})
		found, hits := a.search(q, selection.Step{Select: selection.Selection{Limit: 2}})
		if !slices.Equal(hits, []string{"0 unacknowledged", "1 ready"}) || found.Done || found.Horizon.Messages != 3 {
			t.Errorf("the first step finds %q: %+v", hits, found)
		}
		w.store(a, q, "later")
		found, hits = a.search(q, selection.Step{Select: selection.Selection{After: found.After}, Horizon: found.Horizon})
		if !slices.Equal(hits, []string{"2 ready"}) || !found.Done {
			t.Errorf("the second step finds %q: %+v", hits, found)
		}
		if pool.Used() != 0 {
			t.Errorf("the search keeps %d bytes", pool.Used())
		}
	}, func(c *Config) { c.Pools.Forwarded = pool })
}

func TestSearchInTheOrderOfDelivery(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		a := w.nodes[0]
		plain, ranked := w.declare(a, "plain"), w.declareWith(a, "ranked", door.Table{"x-max-priority": int32(5)})
		w.fill(a, plain, 2)
		for _, priority := range []uint8{1, 3, 2} {
			properties, err := property.Append(nil, property.List{Present: property.Priority, Priority: priority})
			w.must(err)
			w.storeMessage(a, ranked, message.Message{Priority: priority, Properties: properties, Body: fmt.Append(nil, priority)})
		}
		step := selection.Step{InDeliveryOrder: true, Select: selection.Selection{Limit: 2}}
		if found, hits := a.search(plain, step); found.InDeliveryOrder || !slices.Equal(hits, []string{"0 ready", "1 ready"}) {
			t.Errorf("a queue without priorities: %q, in turn: %t", hits, found.InDeliveryOrder)
		}
		found, hits := a.search(ranked, step)
		if !found.InDeliveryOrder || !slices.Equal(hits, []string{"3 ready", "2 ready"}) {
			t.Errorf("a queue with priorities: %q, in turn: %t", hits, found.InDeliveryOrder)
		}
		step.Horizon, step.Skip = found.Horizon, 2
		if _, hits := a.search(ranked, step); !slices.Equal(hits, []string{"1 ready"}) {
			t.Errorf("the second step finds %q", hits)
		}
	})
}

func TestOnlyAMasterWithItsLeasesIsSearched(t *testing.T) {
	pool := memory.NewPool(2 * selection.StepBytes)
	inWorld(t, 2, func(t *testing.T, w *world) {
		a, b := w.nodes[0], w.nodes[1]
		w.SetPolicy("^q$", mirrored)
		q := w.declare(a, "q")
		w.synced(q, 2)
		w.fill(a, q, 1)
		if found, hits := b.search(q, selection.Step{}); found.RetryReason == "" || len(hits) > 0 {
			t.Errorf("a mirror answers %+v", found)
		}
		a.lease(b, false)
		time.Sleep(2 * time.Second)
		if found, hits := a.search(q, selection.Step{}); found.RetryReason != errUnleased.Error() || len(hits) > 0 {
			t.Errorf("a master without its lease answers %+v", found)
		}
		if pool.Used() != 0 {
			t.Errorf("the refused searches keep %d bytes", pool.Used())
		}
	}, func(c *Config) { c.Pools.Forwarded = pool })
}

// An operator must not take a search for complete while a copy that is away may have a lost message.
func TestSearchCountsMessagesThatMayReturn(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a := w.nodes[0]
		w.SetPolicy("^q$", mirrored)
		q := w.declare(a, "q")
		a = w.loseMessageThatAbsentMirrorHas(q)
		time.Sleep(5 * time.Second)
		if found, hits := a.search(q, selection.Step{}); len(hits) != 7 || found.Recoverable != 1 {
			t.Errorf("while the mirror is away: %q, %d may return", hits, found.Recoverable)
		}
		w.restart(1)
		w.synced(q, 2)
		if found, hits := a.search(q, selection.Step{}); len(hits) != 8 || found.Recoverable != 0 {
			t.Errorf("after its return: %q, %d may return", hits, found.Recoverable)
		}
	})
}
