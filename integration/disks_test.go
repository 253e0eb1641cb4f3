//go:build ci || soak

package integration

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// restore makes the data directory of a node that does not run a copy of another.
func restore(t *testing.T, to, from string) {
	t.Helper()
	if err := os.RemoveAll(to); err != nil {
		t.Fatal(err)
	}
	if err := os.CopyFS(to, os.DirFS(from)); err != nil {
		t.Fatal(err)
	}
}

// alter changes a letter in every name of a node that a file has, as a disk may that returns something else than was written.
func alter(t *testing.T, file string) {
	t.Helper()
	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	altered := 0
	for at := 0; ; altered++ {
		next := bytes.Index(b[at:], []byte("rabbit1@localhost"))
		if next < 0 {
			break
		}
		at += next
		b[at] ^= 0x01
	}
	if err := os.WriteFile(file, b, 0o600); err != nil || altered == 0 {
		t.Fatalf("%d places altered: %v", altered, err)
	}
}

// shiftClock has a node that does not run find the clock of its machine set forward or back.
func shiftClock(t *testing.T, c *cluster.Cluster, i int, by time.Duration) {
	t.Helper()
	file := filepath.Join(c.DataDir(i), "node")
	b, err := os.ReadFile(file)
	var id map[string]any
	if err == nil {
		err = json.Unmarshal(b, &id)
	}
	if err != nil {
		t.Fatal(err)
	}
	ahead, _ := id["time_ahead"].(float64) // the time that it begins with, against the machine's clock
	id["time_ahead"] = ahead + float64(by.Milliseconds())
	if b, err = json.Marshal(id); err == nil {
		err = os.WriteFile(file, b, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// livesAMinute publishes a message that expires after a minute through one node to a queue whose master is on another, where it has to
// live.
func livesAMinute(t *testing.T, c *cluster.Cluster, through, master int) {
	t.Helper()
	harness.DeclareQueue(t, c, master, "minute")
	conn, err := amqp.Dial(c.URI(through))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ch, err := conn.Channel()
	if err == nil {
		err = ch.Confirm(false)
	}
	if err != nil {
		t.Fatal(err)
	}
	confirm, err := ch.PublishWithDeferredConfirm("", "minute", false, false, amqp.Publishing{Body: []byte("x"), Expiration: "60000"})
	if err != nil || !confirm.Wait() {
		t.Fatalf("not confirmed: %v", err)
	}
	if _, ok, err := ch.Get("minute", true); err != nil || !ok {
		t.Errorf("a message that lives for a minute is gone at once: %v", err)
	}
}

// endsWith starts node i with its present data; the node must stop by itself with this message.
func endsWith(t *testing.T, c *cluster.Cluster, i int, text string) {
	t.Helper()
	before := strings.Count(c.Log(i), text)
	if said := c.StartFails(i); strings.Count(c.Log(i), text) == before {
		t.Errorf("%s ended with\n%s, not with %q", c.Name(i), said, text)
	}
}

// knownAddress is where node at thinks that node i's inter-node listener is.
func knownAddress(c *cluster.Cluster, at, i int) string {
	var s struct {
		Listeners map[string][]struct {
			Interface string `json:"interface"`
			Port      int    `json:"port"`
			Protocol  string `json:"protocol"`
		} `json:"listeners"`
	}
	if err := json.Unmarshal([]byte(c.Tool("rabbitmqctl", at, "cluster_status", "--formatter", "json").Stdout), &s); err != nil {
		return ""
	}
	for _, l := range s.Listeners[c.Name(i)] {
		if l.Protocol == "clustering" {
			return fmt.Sprintf("%s:%d", l.Interface, l.Port)
		}
	}
	return ""
}
