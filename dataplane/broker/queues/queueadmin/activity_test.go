package queueadmin

import (
	"testing"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/brokertest"
	"warren/metadata/state"
)

func TestActivities(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		m, c := newMasters(t)
		c.Declare("any", "b")
		single := []state.Argument{{Key: "x-single-active-consumer", Type: "bool", Text: "true"}}
		for name, master := range map[string]string{"single": "b", "silent": "c"} {
			c.Must(&state.DeclareQueue{
				Vhost: "/", Name: name, Durable: true, EquivalenceArgs: single, Node: master, Owner: state.Owner{Node: master, Incarnation: 1, Connection: 1},
			})
		}
		c.active = info.ConsumerID{Node: "a", Incarnation: 1, Number: 7}
		delete(c.holds, "c")
		of, complete := m.Activities(t.Context(), "/", "")
		if complete {
			t.Error("complete, though a master did not answer")
		}
		for _, k := range []struct {
			queue  string
			number uint64
			want   string
		}{
			{"any", 7, info.ActivityUp}, {"single", 7, info.ActivitySingleActive}, {"single", 8, info.ActivityWaiting},
			{"single", 0, info.ActivityWaiting}, {"silent", 7, info.ActivityWaiting},
		} {
			if got := of(info.Consumer{Queue: k.queue, Number: k.number, Channel: info.PID{Node: "a", Creation: 1}}); got != k.want {
				t.Errorf("consumer %d of %s: %s, want %s", k.number, k.queue, got, k.want)
			}
		}
	})
}
