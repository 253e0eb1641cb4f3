//go:build compare

package compare

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"warren/integration/cluster"
)

// TestFrameworksThroughAKill runs Celery and oslo.messaging on quorum queues and streams, and kills the node that leads most of them.
func TestFrameworksThroughAKill(t *testing.T) {
	if err := run(exec.CommandContext(t.Context(), "../clients/failover/install")); err != nil {
		t.Fatalf("install the clients: %v", err)
	}
	for framework, queue := range map[string]string{"celery": "celery_delayed_2\tquorum", "oslo": "compute_fanout\tstream"} {
		t.Run(framework, func(t *testing.T) {
			c := cluster.Start(t, 3)
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
			defer cancel()
			cmd := exec.CommandContext(ctx, "/usr/bin/python3", "-B", "../clients/failover/failover.py", framework,
				c.Address(1), c.Address(2), c.Address(3))
			cmd.Env = append(cmd.Environ(), "PYTHONPATH=../../.warren/clients/failover/usr/lib/python3/dist-packages")
			var stderr bytes.Buffer
			cmd.Stderr = &stderr
			stdin, _ := cmd.StdinPipe() // Start reports what is wrong
			stdout, _ := cmd.StdoutPipe()
			if err := cmd.Start(); err != nil {
				t.Fatal(err)
			}
			if line, _ := bufio.NewReader(stdout).ReadString('\n'); line != "kill\n" {
				t.Fatalf("the client said %q: %v\n%s", line, cmd.Wait(), stderr.String())
			}
			if queues := c.Ctl(1, "list_queues", "name", "type"); !strings.Contains(queues, queue) {
				t.Errorf("no queue is listed as %q:\n%s", queue, queues)
			}
			c.Kill(busiest(c))
			fmt.Fprintln(stdin)
			if err := cmd.Wait(); err != nil {
				t.Errorf("%v\n%s", err, stderr.String())
			}
		})
	}
}

// busiest is the node with most leaders.
func busiest(c *cluster.Cluster) (node int) {
	leaders, most := c.Ctl(1, "list_queues", "leader"), -1
	for i := 1; i <= 3; i++ {
		if n := strings.Count(leaders, c.Name(i)); n > most {
			node, most = i, n
		}
	}
	return node
}
