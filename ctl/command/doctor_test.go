package command

import (
	"testing"

	"warren/dataplane/info"
)

func TestStatusAndWhyAreCommandsOfWarren(t *testing.T) {
	s := newSession(t)
	for _, args := range [][]string{{"status"}, {"why", "orders"}} {
		want := s.run(append([]string{"warren", "ctl"}, args...)...)
		s.run(append([]string{"warren"}, args...)...).want(t, want.status, want.stdout, want.stderr)
	}
}

func TestPurgeSaysWhyAQueueThatExistsIsNotFound(t *testing.T) {
	s := newSession(t)
	s.node.queues = append(s.node.queues, info.Queue{VHost: "/", Name: "away", State: "down"})
	s.run("rabbitmqctl", "-q", "purge_queue", "away").want(t, exitUnavailable, "", "not_found: its node is away")
}
