package command

import (
	"testing"

	"warren/dataplane/base/info"
)

// The node answers a cancelled synchronisation like a finished one, as RabbitMQ 3.13.7 does.
func TestSyncQueueSaysThatItWasCancelled(t *testing.T) {
	s := newSession(t)
	mirrors := []info.PID{{Node: "a@h"}, {Node: "b@h"}}
	s.node.queues = append(s.node.queues,
		info.Queue{VHost: "/", Name: "cancelled", Mirrored: true, Mirrors: mirrors, InSync: mirrors[:1]},
		info.Queue{VHost: "/", Name: "finished", Mirrored: true, Mirrors: mirrors, InSync: mirrors[:1], StandIns: []string{"b@h"}})
	s.run("rabbitmqctl", "-q", "sync_queue", "cancelled").want(t, 0, "", "was cancelled, so the queue is not synchronised on b@h.")
	s.run("rabbitmqctl", "-q", "sync_queue", "finished").want(t, 0, "", "")
}
