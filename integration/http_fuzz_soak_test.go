//go:build soak

package integration

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// TestFuzzHTTP sends random requests to all endpoints of a live cluster, HTTPFUZZ= seconds long (60), from SEED= on. Whatever they are,
// each is answered with a status below 500, and all nodes go on.
func TestFuzzHTTP(t *testing.T) {
	c := cluster.Start(t, 3)
	endpoints := harness.EndpointsOf(t, c)
	harness.HTTPAPI(t, c, 1, "POST", "vhosts/%2F/deletion/protection", "") // without it, all would be answered with 404
	seed := uint64(harness.Number(t, "SEED", 1))
	ctx, cancel := context.WithTimeout(t.Context(), time.Duration(harness.Number(t, "HTTPFUZZ", 60))*time.Second)
	defer cancel()
	var clients sync.WaitGroup
	for i := range 6 {
		clients.Go(func() {
			f := &httpFuzzer{t: t, c: c, node: i%3 + 1, r: rand.New(rand.NewPCG(seed, uint64(i)))}
			for ctx.Err() == nil && !t.Failed() {
				f.send(endpoints[f.r.IntN(len(endpoints))])
			}
			t.Logf("%d requests to %s: %v", f.sent, c.Name(f.node), f.statuses)
		})
	}
	clients.Wait()
	for i := 1; i <= c.Nodes; i++ {
		if log := c.Log(i); strings.Contains(log, "panic") {
			t.Errorf("%s: %s", c.Name(i), log[strings.Index(log, "panic"):][:2000])
		}
		if !c.Runs(i) {
			t.Errorf("%s has ended", c.Name(i))
		}
	}
}

type httpFuzzer struct {
	t        *testing.T
	c        *cluster.Cluster
	node     int
	r        *rand.Rand
	sent     int
	statuses map[int]int
}

func (f *httpFuzzer) send(endpoint string) {
	verb, pattern, _ := strings.Cut(endpoint, " ")
	if strings.HasSuffix(pattern, "/drain") || pattern == "live" || pattern == "vhosts/{vhost}/deletion/protection" {
		return // they take the node away, do not end, or take the virtual host away
	}
	parts := strings.Split(pattern, "/")
	for i, p := range parts {
		if strings.HasPrefix(p, "{") {
			parts[i] = url.PathEscape(f.word())
		}
	}
	query := url.Values{}
	for f.r.IntN(3) == 0 {
		names := []string{"page", "page_size", "name", "use_regex", "sort", "sort_reverse", "columns", "lengths_age", "lengths_incr", "msg_rates_age", "msg_rates_incr",
			"memory", "disable_stats", "if-empty", "if-unused", "since", "until", "kind", "limit", "vhost", "reason"}
		query.Set(names[f.r.IntN(len(names))], f.word())
	}
	body := ""
	if verb != "GET" {
		text, err := json.Marshal(f.object(3))
		if err != nil {
			f.t.Error(err)
		}
		body = string(text)
		if f.r.IntN(10) == 0 {
			body = body[:f.r.IntN(len(body))]
		}
	}
	address := f.c.HTTPAddress(f.node) + "/api/" + strings.Join(parts, "/") + "?" + query.Encode()
	r, err := http.NewRequest(verb, address, strings.NewReader(body))
	if err != nil {
		return // not a request that a client could send
	}
	r.SetBasicAuth("guest", "guest")
	client := http.Client{Timeout: 70 * time.Second}
	answer, err := client.Do(r)
	if err != nil {
		f.t.Errorf("%s %s %s: %v", verb, address, body, err)
		return
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	f.sent++
	if f.statuses == nil {
		f.statuses = map[int]int{}
	}
	f.statuses[answer.StatusCode]++
	isCheck := strings.HasPrefix(pattern, "health") // these say with 503 that something is not well
	if err != nil || answer.StatusCode >= 500 && !isCheck || len(text) > 0 && !json.Valid(text) {
		f.t.Errorf("%s %s %s: %s %.300s %v", verb, address, body, answer.Status, text, err)
	}
}

// word is a name that exists or may, a number, or nonsense. The user guest and the virtual host / are left alone by what object makes.
func (f *httpFuzzer) word() string {
	words := []string{"/", "/", "/", "q", "q", "x", "amq.direct", "amq.default", "", "~", "none", "1", "0", "-1", "5", "99999999999999999999", "true", "false", "maybe", "(", ".*", "a/b", "ü\u0000",
		f.c.Name(1 + f.r.IntN(3)), "e", "days", "max-queues", "federation-upstream", strings.Repeat("n", 300), "%2F", "name", "messages", "..", "user"}
	return words[f.r.IntN(len(words))]
}

func (f *httpFuzzer) object(depth int) map[string]any {
	names := []string{"durable", "auto_delete", "arguments", "node", "type", "internal", "routing_key", "properties", "payload", "payload_encoding", "count", "ackmode", "encoding",
		"truncate", "action", "to", "offset", "pattern", "definition", "priority", "apply-to", "value", "tags", "password", "password_hash", "configure", "write", "read", "exchange",
		"name", "description", "users", "vhosts", "queues", "exchanges", "bindings", "policies", "parameters", "permissions", "ha-mode", "ha-params", "max-length", "x-max-length",
		"x-message-ttl", "x-queue-type", "headers", "delivery_mode", "vhost", "source", "destination", "destination_type", "accept_loss", "hashing_algorithm"}
	o := map[string]any{}
	for range f.r.IntN(9) {
		o[names[f.r.IntN(len(names))]] = f.value(depth - 1)
	}
	return o
}

func (f *httpFuzzer) value(depth int) any {
	known := []string{"ack_requeue_true", "reject_requeue_false", "auto", "base64", "string", "sync", "cancel_sync", "transfer", "promote", "queues", "all", "exactly", "topic", "fanout", "classic", "quorum"}
	switch n := f.r.IntN(12); {
	case n < 3:
		return f.word()
	case n < 6:
		return known[f.r.IntN(len(known))]
	case n == 6:
		return f.r.IntN(2) == 0
	case n == 7:
		return f.r.Int64() - f.r.Int64()
	case n == 8:
		return f.r.NormFloat64() * 1e20
	case n == 9:
		return nil
	case depth > 0 && n == 10:
		return []any{f.value(depth - 1), f.value(depth - 1)}
	case depth > 0:
		return f.object(depth)
	}
	return fmt.Sprint(f.r.IntN(100))
}
