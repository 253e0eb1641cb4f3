//go:build compare

package compare

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

func numberFromEnv(name string, otherwise int) int {
	n, err := strconv.Atoi(os.Getenv(name))
	if err != nil {
		return otherwise
	}
	return n
}

// singlePeer is one node of RabbitMQ, of the release that PEER_VERSION names.
type singlePeer struct {
	*peer
	address, management string
}

func startSinglePeer(t *testing.T) *singlePeer {
	t.Setenv("PLUGINS", "rabbitmq_management rabbitmq_consistent_hash_exchange")
	base, _ := strconv.Atoi(peerPort)
	p := &singlePeer{&peer{peerScript, t.TempDir()}, fmt.Sprint("127.0.0.1:", base+1), fmt.Sprint("http://127.0.0.1:", base+11)}
	t.Cleanup(func() { // a node that is shut down in order takes long
		for _, args := range [][]string{{"kill", "1"}, {"wipe"}} {
			_ = p.command(context.Background(), "", args...).Run() // it may be down
		}
	})
	t.Cleanup(func() {
		if log, err := os.ReadFile(filepath.Join(p.dir, "rmq1", "log", "rmq1@localhost.log")); t.Failed() && err == nil {
			t.Logf("log of RabbitMQ, its end:\n%s", log[max(len(log)-4000, 0):])
		}
	})
	p.start(t)
	return p
}

// start does without rabbitmqctl, which takes as much processor time as the node.
func (p *singlePeer) start(t *testing.T) {
	if out, err := p.command(t.Context(), "", "start-node", "1", "--no-wait").CombinedOutput(); err != nil {
		t.Fatalf("start RabbitMQ: %v\n%s", err, out)
	}
	cluster.Eventually(t, 4*harness.Hang, "RabbitMQ listens", func() bool {
		nc, err := net.Dial("tcp", p.address)
		return err == nil && nc.Close() == nil && harness.GetJSON(t, p.management+"/api/whoami", new(any))
	})
}

func (p *singlePeer) crash(t *testing.T) {
	p.kill(t, "1")
	cluster.Eventually(t, harness.Hang, "RabbitMQ has ended", func() bool {
		out, _ := p.command(t.Context(), "", "status").Output() // then it says nothing
		return strings.Contains(string(out), "pid=down")
	})
	p.start(t)
}

func (p *singlePeer) ask(t *testing.T, method, path, body string) {
	r, err := http.NewRequestWithContext(t.Context(), method, p.management+"/api/"+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	r.SetBasicAuth("guest", "guest")
	r.Header.Set("Content-Type", "application/json")
	if answer, err := http.DefaultClient.Do(r); err != nil || answer.Body.Close() != nil || answer.StatusCode >= http.StatusMultipleChoices {
		t.Fatalf("%s %s: %v, %v", method, path, answer, err)
	}
}

// TestAdoptWithoutStatistics: clients that are left are seen, and told from those that are passed through, in a RabbitMQ that collects nothing.
func TestAdoptWithoutStatistics(t *testing.T) {
	conf := filepath.Join(t.TempDir(), "extra.conf")
	if err := os.WriteFile(conf, []byte("management_agent.disable_metrics_collector = true\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("EXTRA_CONF", conf)
	p := startSinglePeer(t)
	o := harness.NewTakeOver(t, 1, []string{"amqp://guest:guest@" + p.address}, []string{p.management})
	o.StandBeside()
	o.Move("to Warren", 2000, o.Forth)
	o.Move("back", 2000, o.Back)
}
