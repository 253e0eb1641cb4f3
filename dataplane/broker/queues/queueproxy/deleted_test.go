package queueproxy

import (
	"testing"
	"testing/synctest"

	"warren/dataplane/origin"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

func TestPublishesToAVhostThatMayReturnAreNotConfirmedAsUnroutable(t *testing.T) {
	r, c := newRig(t), newClient()
	r.table.cfg.InKeptVhost = func(backingqueue.ID) bool { return true }
	id, p := r.queue("q")
	r.queues.Hold(id)
	ch := r.table.NewChannel(origin.Channel{Connection: 1, Channel: 1}, c)
	ch.Publish([]*Proxy{p}, 1, text("in flight"))
	ch.Flush()
	r.meta.Must(&state.DeleteVhost{Name: "/"})
	ch.Publish([]*Proxy{p}, 2, text("routed just before"))
	ch.Publish([]*Proxy{r.table.Proxy(p.ID())}, 3, text("routed before, and looked up afterwards"))
	c.await(t, "1 false", "2 false", "3 false")
}

// The master of an undeleted queue waits for every node, also for one that has dropped its announcement.
func TestNodeAttachesToAnUndeletedQueueUnasked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		id := r.meta.Must(&state.DeclareQueue{Vhost: "/", Name: "q", Durable: true, Node: self.Name}).Queue
		synctest.Wait()
		before, undeleted := r.table.sessions.Load(), *r.meta.Queue(id)
		undeleted.Undeletions = 1
		r.table.QueueChanged(&undeleted)
		if r.table.sessions.Load() == before {
			t.Error("the node has begun no session with the master")
		}
	})
}
