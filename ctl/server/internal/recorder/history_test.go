package recorder

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"warren/ctl/admin/history"
	"warren/ctl/server/launch"
	"warren/dataplane/base/info/traffic"
	"warren/dataplane/broker"
	"warren/dataplane/broker/cluster/events"
)

// The count is warren_messages_lost_total, on which an alert rests.
func TestLostMessagesAreCountedOnTheirNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := New(launch.Config{Node: "here"})
		r.Attach(&broker.Node{Events: events.New("here", traffic.NewRegistry())}, Sources{})
		defer r.Close()
		r.wg.Go(r.followEvents)
		synctest.Wait()
		lose := func(node string, messages int64) {
			r.n.Events.Publish("queue.messages.lost", "name", "q", "vhost", "/", "node", node, "messages", messages)
		}
		lose("here", 3)
		lose("here", -1) // an unknown number counts as one
		r.n.Events.Publish("queue.messages.lost", "name", "q", "vhost", "/", "node", "here", "messages", int64(-1),
			"at_least", int64(10))
		lose("elsewhere", 5)
		synctest.Wait()
		if r.counters.Read()[history.MessagesLost] != 14 {
			t.Errorf("the counts are %v, want 14 lost messages", r.counters.Read())
		}
	})
}

func TestHistoryNamesTheResourceOfAnAlarm(t *testing.T) {
	for resource, want := range map[string]string{"Memory": "memory", "Free disk space": "disk space"} {
		if got := resourceOf(map[string]any{"resource": resource}); got != want {
			t.Errorf("%q is called %q, want %q", resource, got, want)
		}
	}
}

func TestHistoryNamesOneSilentClientAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := New(launch.Config{Node: "here"})
		r.Attach(&broker.Node{Events: events.New("here", traffic.NewRegistry())}, Sources{})
		defer r.Close()
		r.wg.Go(r.followEvents)
		synctest.Wait()
		for _, client := range []string{"first", "second", "third"} {
			r.n.Events.Publish("connection.heartbeats.missed", "node", "here", "vhost", "/", "client", client, "silence", "3m0s")
			time.Sleep(silentClientsPause / 2)
		}
		got := r.past.Events.Read(history.Query{Kinds: []history.Kind{history.Heartbeats}, Everywhere: true, Limit: 10})
		if len(got) != 2 || !strings.HasPrefix(got[0].Text, "client 'third' missed its heartbeats for 3 min") {
			t.Errorf("the history has %+v, want the third client and the first", got)
		}
	})
}
