package events

import (
	"bytes"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"warren/dataplane/base/info"
	"warren/dataplane/base/info/traffic"
	"warren/dataplane/broker/brokertest"
	"warren/metadata/state"
)

// Nodes of a cluster live through failures together. Each line is logged by one of them, not by all, and each promotion is counted once.
func TestOneNodeSpeaks(t *testing.T) {
	m := brokertest.NewMetadata(t, "b", "c")
	var log bytes.Buffer
	var promoted []string
	for _, node := range []string{self, "b", "c"} {
		logger := slog.New(slog.NewTextHandler(&log, nil)).With("by", node)
		m.Follow(func(_ uint64, changes []state.Change) {
			LogChanges(logger, node, func() bool { return node == self }, changes)
			for _, c := range changes {
				if d, ok := queueCounter(c, node); ok && d == info.QueuePromoted {
					promoted = append(promoted, node)
				}
			}
		})
	}
	logs := func(want string) {
		t.Helper()
		if strings.Count(log.String(), "\n") != min(len(want), 1) || !strings.Contains(log.String(), want) {
			t.Errorf("logged %q, want %q", &log, want)
		}
		log.Reset()
	}
	m.SetPolicy("q", `{"ha-mode":"nodes","ha-params":["b","c"]}`)
	q := m.Declare("q", "b", "c")
	log.Reset()
	m.Must(down("c", 1))
	logs("") // the node's death is logged, not each of its mirrors
	m.Must(up("c", 2))
	m.Mirror(q.ID, "c")
	logs(`mirror is synchronised" by=b`)
	m.Must(down("b", 1))
	logs("")
	m.Must(down("c", 2))
	logs(`queue is down" by=` + self)
	m.Must(up("c", 3))
	m.Must(&state.RecoverQueue{Queue: q.ID, Epoch: m.Queue(q.ID).Epoch, Node: "c", Incarnation: 3})
	logs(`queue is running again" by=` + self)
	if !slices.Equal(promoted, []string{"c"}) {
		t.Errorf("promotions were counted by %v", promoted)
	}
}

// A watcher that does not read holds up nobody, and learns exactly how many events it has missed.
func TestSlowWatcher(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const events = 20_000
		s, reads := New(self, traffic.NewRegistry()), make(chan struct{})
		seen, missed := 0, 0
		go func() {
			_ = s.Watch(t.Context(), func(e Event) error {
				<-reads
				seen, missed = seen+1, missed+e.Missed
				return nil
			})
		}()
		synctest.Wait()
		for range events - 1 {
			s.Publish("early")
		}
		close(reads)
		synctest.Wait()
		s.Publish("last")
		synctest.Wait()
		if missed == 0 || seen+missed != events {
			t.Errorf("saw %d and missed %d of %d", seen, missed, events)
		}
	})
}

// The node's history always watches. That must not make the node describe every connection.
func TestWatcherOfIncidentsIsNoAudienceForClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(self, traffic.NewRegistry())
		var seen []string
		go func() {
			_ = s.WatchIncidents(t.Context(), func(e Event) error {
				seen = append(seen, e.Name)
				return nil
			})
		}()
		synctest.Wait()
		s.ClientEvent("connection.created", func() []any {
			t.Error("the connection is described")
			return nil
		})
		s.PublishShared("alarm.set")
		s.Publish("queue.messages.lost")
		synctest.Wait()
		if !slices.Equal(seen, []string{"alarm.set", "queue.messages.lost"}) {
			t.Errorf("the watcher saw %q", seen)
		}
	})
}
