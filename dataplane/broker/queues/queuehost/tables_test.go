package queuehost

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"warren/dataplane/broker/declare/mqtttable"
	"warren/dataplane/broker/queues/copyaccess"
	"warren/dataplane/message"
	"warren/dataplane/origin"
	"warren/dataplane/queue"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

// declareTable makes one of MQTT's tables with its master on the first node, and a copy on every node.
func (w *world) declareTable(name string) backingqueue.ID {
	w.t.Helper()
	mark := []state.Argument{{Key: state.ArgMirrored, Type: "bool", Text: "true"}}
	id := backingqueue.ID(w.Must(&state.DeclareQueue{Vhost: "/", Name: name, Durable: true, Node: w.nodes[0].id.Name, EquivalenceArgs: mark}).Queue)
	w.synced(id, len(w.nodes))
	return id
}

// changeRow changes a row of the table of sessions.
func (w *world) changeRow(table backingqueue.ID, kind queue.Change, client, row string) {
	w.t.Helper()
	m, err := mqtttable.Wrap(mqtttable.Change{Key: client + queue.KeySeparator + row, Kind: kind, Message: message.Message{Body: []byte(row)}})
	w.must(err)
	w.storeMessage(w.nodes[0], table, m)
}

func (n *node) lookUp(table backingqueue.ID, r copyaccess.LookupRequest) (copyaccess.LookupAnswer, error) {
	r.Queue = uint64(table)
	return copyaccess.Lookup(n.w.t.Context(), n.links, n.id.Name, r)
}

func retainedLimits(messages, bytes int64) func(*Config) {
	return func(c *Config) { c.RetainedLimit, c.RetainedBytes = messages, bytes }
}

func TestLookupOfRetainedMessages(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a, b := w.nodes[0], w.nodes[1]
		table := w.declareTable(state.RetainedTable)
		for _, key := range []string{"hall.light", "hall.heat", "yard.light"} {
			w.storeMessage(a, table, message.Message{RoutingKey: key, Body: []byte("on")})
		}
		for request, want := range map[copyaccess.LookupRequest][]string{
			{}:                                {"hall.heat=on", "hall.light=on", "yard.light=on"},
			{Prefix: "hall."}:                 {"hall.heat=on", "hall.light=on"},
			{From: "hall.l"}:                  {"hall.light=on", "yard.light=on"},
			{Pattern: "*.light"}:              {"hall.light=on", "yard.light=on"},
			{Pattern: "*.light", Part: "ard"}: {"yard.light=on"},
			{Part: "eat", NoBodies: true}:     {"hall.heat="},
		} {
			answer, err := a.lookUp(table, request)
			w.must(err)
			var got []string
			for _, row := range answer.Rows {
				if m := row.Message(); m.RoutingKey == row.Key && row.Size == len("on") {
					got = append(got, fmt.Sprintf("%s=%s", row.Key, m.Body))
				}
			}
			if !slices.Equal(got, want) || !answer.Leased {
				t.Errorf("%+v: rows %q, leased: %t", request, got, answer.Leased)
			}
		}
		if _, err := b.lookUp(table, copyaccess.LookupRequest{}); err == nil {
			t.Error("a mirror answers")
		}
		a.lease(b, false)
		time.Sleep(2 * time.Second)
		if answer, _ := a.lookUp(table, copyaccess.LookupRequest{}); answer.Leased {
			t.Error("a master without its lease vouches for its answer")
		}
	}, retainedLimits(10, 1<<20))
}

func TestRetainedMessagesAreLimited(t *testing.T) {
	for name, limits := range map[string]func(*Config){"messages": retainedLimits(1, 1<<20), "bytes": retainedLimits(10, 1500)} {
		inWorld(t, 1, func(t *testing.T, w *world) {
			a := w.nodes[0]
			table := w.declareTable(state.RetainedTable)
			w.storeMessage(a, table, message.Message{RoutingKey: "first", Body: make([]byte, 1000)})
			a.attachment(table).do(func(core *origin.Attachment) {
				_, err := core.Publish(channel, message.Message{RoutingKey: "second", Body: make([]byte, 1000), Persistent: true})
				w.must(err)
			})
			time.Sleep(time.Second)
			if answer, err := a.lookUp(table, copyaccess.LookupRequest{}); err != nil || len(answer.Rows) != 1 {
				t.Errorf("beyond the limit of %s, the table has %d rows: %v", name, len(answer.Rows), err)
			}
		}, limits)
	}
}

func TestHeldRowsAreReadOnlyOnRequest(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		table := w.declareTable(state.SessionTable)
		w.changeRow(table, queue.Hold, "lamp", "will")
		for held, want := range map[bool]string{false: "", true: "will"} {
			answer, err := w.nodes[0].lookUp(table, copyaccess.LookupRequest{Held: held})
			if err != nil || len(answer.Rows) != 1 || string(answer.Rows[0].Body) != want {
				t.Errorf("with held messages: %t: %+v, %v", held, answer, err)
			}
		}
	})
}

func TestSynchronisedMirrorKnowsWhichClientsHaveRows(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		table := w.declareTable(state.SessionTable)
		mentions := func(client string) (bool, error) {
			return copyaccess.MayMentionClient(t.Context(), w.nodes[0].links, "b", uint64(table), client)
		}
		want := func(client string, want bool) {
			t.Helper()
			if got, err := mentions(client); err != nil || got != want {
				t.Errorf("the mirror mentions %s: %t, want %t: %v", client, got, want, err)
			}
		}
		w.changeRow(table, queue.Put, "lamp", "row")
		want("lamp", true)
		want("door", false)
		w.changeRow(table, queue.Put, "door", "row")
		want("door", true)
		w.changeRow(table, queue.Delete, "lamp", "row")
		time.Sleep(6 * time.Second)
		want("lamp", false)
		want("door", true)

		w.kill(w.nodes[1])
		w.changeRow(table, queue.Put, "bell", "row")
		w.nodes[0].muted.Store(true) // no mirror is filled
		w.restart(1)
		time.Sleep(5 * time.Second)
		if got, err := mentions("bell"); err == nil {
			t.Errorf("a mirror that is not synchronised answers %t", got)
		}
	})
}
