package config

import "testing"

func TestReplicationKeys(t *testing.T) {
	for line, want := range map[string]int{"": DefaultMaxQueues, "cluster_queue_limit = 7": 7, "cluster_queue_limit = infinity": 0} {
		if got := mustParse(t, line).Replication.MaxQueues(); got != want {
			t.Errorf("%q allows %d queues, want %d", line, got, want)
		}
	}
	refused(t, "cluster_queue_limit = 0", "would refuse all queues")
	refused(t, "node_tags.zone = a/b", "a zone has at most")
	for variable, want := range map[string]string{"eu-west-1a ": "eu-west-1a", " ": ""} { // as the Helm chart sets it
		c, _, err := Read(Sources{Files: []File{{Name: "warren.conf", Content: []byte("node_tags.zone = $(NODE_ZONE)")}}, Getenv: func(name string) string {
			return map[string]string{"NODE_ZONE": variable}[name]
		}})
		if err != nil || c.Replication.Zone != want {
			t.Errorf("the variable %q gives %+v, %v; want the zone %q", variable, c, err, want)
		}
	}
}
