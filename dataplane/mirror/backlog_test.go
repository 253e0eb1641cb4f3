package mirror

import (
	"testing"

	"warren/dataplane/message"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/memstore"
)

func TestBacklogIsWrittenInStepsAndOnlyWithRoom(t *testing.T) {
	for storeAll, want := range map[bool]int{false: 3, true: 6} {
		store, room := memstore.New(), false
		q, _, err := store.Open(simQueue, backingqueue.Options{})
		if err != nil {
			t.Fatal(err)
		}
		g := newRig(t, mB, nil, func(c *Config) { c.Durable, c.Store, c.MayFill = false, q, func(int) bool { return room } })
		a := g.assign(2, 1, mA, 2, mA, mB)
		for seq := range uint64(6) {
			_, err := q.Append(backingqueue.Entry{Seq: seq + 1, Message: message.Message{Body: make([]byte, backlogStep/2), Persistent: seq%2 == 0}})
			g.must(err)
		}
		a.Durable, a.StoreAll = true, storeAll
		g.must(g.rep.Assign(a))
		step := func() BacklogWait {
			wait, err := g.rep.WriteBacklog()
			g.must(err)
			return wait
		}
		wantEqual(t, "the wait without room", step(), BacklogLacksRoom)
		room = true
		step()
		step()
		wantEqual(t, "messages written before the disk has answered", q.Stats().Persistent, want/3)
		for range 3 {
			_, pending := g.rep.WritesBacklog()
			wantEqual(t, "pending", pending, true)
			store.Flush()
			step()
		}
		_, pending := g.rep.WritesBacklog()
		wantEqual(t, "pending at the end", pending, false)
		wantEqual(t, "messages written", q.Stats().Persistent, want)
	}
}
