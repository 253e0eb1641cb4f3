package integration

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"golang.org/x/sys/unix"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// The disk of a quiet node stops taking writes. The very next question finds that out.
func TestQuietNodeThatCannotWrite(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	var status struct{ PID int }
	if err := json.Unmarshal([]byte(c.Ctl(2, "status", "--formatter", "json")), &status); err != nil || status.PID == 0 {
		t.Fatalf("the status has no process: %v", err)
	}
	limitFiles := func(bytes uint64) {
		if err := unix.Prlimit(status.PID, unix.RLIMIT_FSIZE, &unix.Rlimit{Cur: bytes, Max: unix.RLIM_INFINITY}, nil); err != nil {
			t.Fatal(err)
		}
	}
	limitFiles(0)
	harness.RefusedWith(t, c.Tool("rabbitmq-queues", 3, "check_if_node_is_quorum_critical"), 69, "without its majority")
	if kinds, _ := diagnose(t, c, 2); !slices.Contains(kinds, "disk_unwritable") && !slices.Contains(kinds, "node_paused") {
		t.Errorf("its doctor finds %v", kinds)
	}
	if code, text := harness.HTTPAPI(t, c, 2, "GET", "health/checks/is-in-service", ""); code != 503 {
		t.Errorf("is-in-service answers %d %s", code, text)
	}
	limitFiles(unix.RLIM_INFINITY)
	cluster.Eventually(t, harness.Hang, "the third node may stop", func() bool {
		return c.Tool("rabbitmq-queues", 3, "check_if_node_is_quorum_critical").Code == 0
	})
}

func TestChecksFailWithoutDescriptors(t *testing.T) {
	t.Parallel()
	c := cluster.Prepare(t, 1)
	start := fmt.Sprintf("ulimit -n 200 && bin/warren cluster start-node --dir '%s' 1", c.Dir)
	if out, err := c.Shell(start).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", start, err, out)
	}
	cluster.Eventually(t, harness.Hang, "the descriptors are used up", func() bool {
		for {
			conn, err := amqp.DialConfig(c.URI(1), amqp.Config{Dial: amqp.DefaultDial(time.Second)})
			if err != nil {
				return c.Tool("rabbitmq-diagnostics", 1, "check_virtual_hosts").Code != 0
			}
			t.Cleanup(func() { _ = conn.Close() }) // the node may be gone
		}
	})
	harness.RefusedWith(t, c.Tool("rabbitmq-diagnostics", 1, "check_alarms"), 69, "File descriptor limit alarm on node "+c.Name(1))
	harness.RefusedWith(t, c.Tool("rabbitmq-diagnostics", 1, "check_port_connectivity"), 69, "used up the file descriptors")
}
