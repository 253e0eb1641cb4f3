//go:build ci

package simulation

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/config"
)

// request sends a request of guest to the node's HTTP API. The caller closes the answer.
func (n *Node) request(verb, path, body string) io.ReadCloser {
	t := n.c.t
	t.Helper()
	r, err := http.NewRequest(verb, "http://"+n.Machine.Name+":15672/api/"+path, strings.NewReader(body))
	must(t, err)
	r.SetBasicAuth("guest", "guest")
	w, err := (&http.Transport{DialContext: n.c.client.Dial, DisableKeepAlives: true, DisableCompression: true}).RoundTrip(r)
	must(t, err)
	if w.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(w.Body) // for the message only
		t.Fatalf("%s %s: %s %s", verb, path, w.Status, text)
	}
	return w.Body
}

func (n *Node) requestJSON(verb, path, body string, answer any) {
	n.c.t.Helper()
	r := n.request(verb, path, body)
	defer r.Close()
	must(n.c.t, json.NewDecoder(r).Decode(answer))
}

func TestHTTPGetStopsAtTenThousandMessages(t *testing.T) {
	stageOn(t, 1, func(t *testing.T, c *Cluster) {
		n := c.Nodes[0]
		c.fill(n, "q", 0)
		publishSized(t, n.channel(), "q", 0, 10_001, 8)
		var got []struct{}
		n.requestJSON("POST", "queues/%2F/q/get", `{"count":20000,"ackmode":"ack_requeue_false","encoding":"auto"}`, &got)
		if len(got) != 10_000 {
			t.Errorf("got %d messages, want 10,000", len(got))
		}
		n.holdsNumbers("q", 10_000, 10_001)
	})
}

func TestHTTPMoveStopsAfterTenSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New(t, Options{Nodes: 1, Path: Path{Latency: 100 * time.Microsecond}, Disk: Speed{Sync: 100 * time.Millisecond}})
		n := c.Nodes[0]
		n.Start()
		c.fill(n, "from", 0)
		var answer struct{ Moved, Stayed int }
		const sources = 200 // each is full, which takes a sync to find out
		ch := n.channel()
		for i := range sources {
			declareQueue(t, ch, fmt.Sprint(i), rabbit.Table{"x-max-length": 0, "x-overflow": "reject-publish"})
			must(t, ch.Publish("", "from", false, false, rabbit.Publishing{Headers: rabbit.Table{"x-death": []any{rabbit.Table{"queue": fmt.Sprint(i)}}}}))
		}
		ctx, stop := context.WithCancel(t.Context())
		var busy sync.WaitGroup
		busy.Go(func() {
			for sleep(ctx, 10*time.Millisecond) == nil {
				_ = ch.Publish("", "from", false, false, rabbit.Publishing{DeliveryMode: rabbit.Persistent}) // it only keeps the disk busy
			}
		})
		defer busy.Wait()
		defer stop()
		time.Sleep(time.Second)
		began := time.Now()
		n.requestJSON("POST", "queues/%2F/from/move", `{"count":1}`, &answer)
		if took := time.Since(began); took < 10*time.Second || took > 11*time.Second || answer.Stayed == 0 || answer.Stayed >= sources {
			t.Errorf("%d messages were tried in %s, want some in 10 s", answer.Stayed, took)
		}
	})
}

func TestLimitsOfATraceOverHTTP(t *testing.T) {
	stageOn(t, 1, func(t *testing.T, c *Cluster) {
		n := c.Nodes[0]
		must(t, n.Ask(func(ctx context.Context, n admin.Node) error {
			return admin.SetTracing.Do(ctx, n, info.VHost{Name: "/", Tracing: true})
		}))
		began := time.Now()
		events := n.request("GET", "trace/%2F", "")
		defer events.Close()
		defer time.AfterFunc(11*time.Minute, func() { _ = events.Close() }).Stop()

		var queues []struct{ Arguments map[string]any }
		n.requestJSON("GET", "queues/%2F", "", &queues)
		if len(queues) != 1 {
			t.Fatalf("the trace has the queues %v", queues)
		}
		if a := queues[0].Arguments; a["x-max-length"] != 1000.0 || a["x-max-length-bytes"] != float64(16<<20) || a["x-overflow"] != nil {
			t.Errorf("unread messages wait in a queue with %v, want one that drops its oldest beyond 1,000 or 16 MiB", a)
		}

		publishSized(t, n.channel(), "nowhere", 0, 1, 5000)
		text, err := io.ReadAll(events)
		if took := time.Since(began).Round(time.Second); err != nil || took != 10*time.Minute {
			t.Errorf("the trace ended after %s: %v", took, err)
		}
		var traced struct {
			Payload string
			Bytes   int `json:"payload_bytes"`
		}
		_, data, _ := bytes.Cut(text, []byte("data: "))
		must(t, json.NewDecoder(bytes.NewReader(data)).Decode(&traced))
		if len(traced.Payload) != 1024 || traced.Bytes != 5000 {
			t.Errorf("the trace has %d of %d bytes, want 1,024 of 5,000", len(traced.Payload), traced.Bytes)
		}
	})
}

func TestLoadDefinitionsIsExemptFromTheLimitOfMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		text := []byte(`{"vhosts":[{"name":"loaded"}]}` + strings.Repeat(" ", 17<<20))
		file := filepath.Join(t.TempDir(), "definitions.json")
		must(t, os.WriteFile(file, text, 0o600))
		c := New(t, Options{Nodes: 1, Configure: func(c *config.Config) {
			c.Definitions, c.MemoryLimit = file, config.Limit{Absolute: 128 << 20}
		}})
		n := c.Nodes[0]
		n.Start()
		c.Eventually(time.Minute, "the definitions are loaded", func() bool {
			var vhosts []info.VHost
			err := n.Ask(func(ctx context.Context, n admin.Node) (err error) {
				vhosts, err = admin.ListVHosts.All(ctx, n, admin.ObjectName{})
				return err
			})
			return err == nil && len(vhosts) == 1 && vhosts[0].Name == "loaded"
		})
		if err := n.importFile(text); !strings.Contains(fmt.Sprint(err), "the limit is 128 MiB") {
			t.Errorf("an import of the same file: got %v, want a refusal with the limit", err)
		}
	})
}
