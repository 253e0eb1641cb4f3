package command

import (
	"testing"

	"warren/dataplane/base/info"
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

// The manual of 0.8.0 names the kind weak_mirroring, which is never found any more.
func TestDoctorMayIgnoreAFormerKind(t *testing.T) {
	for kinds, accepted := range map[string]bool{"weak_mirroring,no_tls": true, "weak_mirroring,no_such_kind": false} {
		c := &call{parsedArgs: parsedArgs{text: map[string]string{"ignore": kinds}}}
		if err := checkDoctor(c); (err == nil) != accepted {
			t.Errorf("--ignore %s: got %v, want accepted: %t", kinds, err, accepted)
		}
	}
}
