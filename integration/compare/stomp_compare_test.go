//go:build compare

package compare

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"warren/dataplane/door/stomp/stomptest"
	"warren/integration/cluster"
	"warren/integration/harness"
)

// stompForPeer has the RabbitMQ that is started next serve STOMP at the address that it returns, once the plugin is enabled.
func stompForPeer(t *testing.T) string {
	address, conf := harness.Loopback(harness.FreePort(t)), filepath.Join(t.TempDir(), "extra.conf")
	if err := os.WriteFile(conf, []byte("stomp.listeners.tcp.1 = "+address+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("EXTRA_CONF", conf)
	return address
}

func (p *peer) must(t *testing.T, args ...string) {
	t.Helper()
	if err := run(p.command(t.Context(), "", args...)); err != nil {
		t.Fatalf("RabbitMQ, %v: %v", args, err)
	}
}

// TestSTOMPAdoption: a durable subscriber finds its backlog in Warren, and after the way back in RabbitMQ again.
func TestSTOMPAdoption(t *testing.T) {
	old, ours := stompForPeer(t), harness.Loopback(harness.FreePort(t))
	p := startSinglePeer(t)
	p.must(t, "plugins", "1", "enable", "rabbitmq_stomp")
	c := cluster.StartConfigured(t, 1, "stomp.listeners.tcp.1 = "+ours)
	o := &harness.TakeOver{Cluster: c, MovingLoad: &harness.MovingLoad{T: t}, Old: []string{"amqp://guest:guest@" + p.address}, Management: []string{p.management}}
	ask := func(s *stomptest.Client, command, body string, headers ...string) {
		t.Helper()
		if err := s.Ask(t.Context(), command, []byte(body), headers...); err != nil {
			t.Fatal(err)
		}
	}
	visit := func(address string, backlog ...string) {
		t.Helper()
		s := harness.STOMPTo(t, address)
		ask(s, "SUBSCRIBE", "", "destination", "/topic/prices.é", "id", "shop 1", "durable", "true", "auto-delete", "false")
		for _, want := range backlog {
			select {
			case f := <-s.Messages:
				if f == nil || string(f.Body) != want {
					t.Fatalf("at %s: got %+v, want %q", address, f, want)
				}
				if address == ours { // RabbitMQ shows the exchange through which a message has come back
					harness.HasAll(t, f.Header.Get("destination"), "/topic/prices.")
				}
			case <-time.After(harness.Hang):
				t.Fatalf("at %s: %q does not come", address, want)
			}
		}
		ask(s, "DISCONNECT", "")
	}
	visit(old)
	sender := harness.STOMPTo(t, old)
	ask(sender, "SEND", "1", "destination", "/topic/prices.é", "persistent", "true")
	ask(sender, "SEND", "2", "destination", "/topic/prices.é")
	cluster.Eventually(t, harness.Hang, "step 1 names the client", func() bool {
		out, _ := o.Try("1. Inspect the old cluster", "")
		return strings.Contains(out, "STOMP clients cannot be passed through")
	})
	o.Does("2. Start passing clients through", "created")
	o.Refuses("4. Cut over", "", "clients left on the old cluster: 1")
	ask(sender, "DISCONNECT", "")
	o.Forth()
	visit(ours, "1", "2")
	ask(harness.STOMPTo(t, ours), "SEND", "3", "destination", "/topic/prices.é")
	o.Back()
	visit(old, "3")
}

// TestSTOMPFigures measures, and asserts no speed: persistent messages of 1 KiB with receipts into a queue on three nodes, beside a
// subscriber that acknowledges. Each broker gets the window of receipts with which it does best.
func TestSTOMPFigures(t *testing.T) {
	const policy = `{"ha-mode":"all","ha-sync-mode":"automatic"}`
	theirs, ours := stompForPeer(t), harness.Loopback(harness.FreePort(t))
	p := startPeer(t, peerScript)
	p.must(t, "plugins", "1", "enable", "rabbitmq_stomp")
	p.must(t, "ctl", "1", "set_policy", "ha", "^", policy)
	c := cluster.Prepare(t, 3)
	c.Configure(1, "stomp.listeners.tcp.1 = "+ours)
	c.StartNodes(1, 2, 3)
	c.Ctl(1, "set_policy", "ha", "^", policy)
	var best [2]float64
	for _, window := range []int{1, 100, 1000} {
		var rates [2][]float64
		for round := range 3 {
			for i, address := range []string{ours, theirs} {
				rates[i] = append(rates[i], stompRate(t, address, "/queue/q"+strconv.Itoa(window+round), window))
			}
		}
		for i := range rates {
			slices.Sort(rates[i])
			best[i] = max(best[i], rates[i][1])
		}
		t.Logf("window %d, per second: Warren %.0f, RabbitMQ %.0f, ratio of the medians %.1f", window, rates[0], rates[1], rates[0][1]/rates[1][1])
	}
	t.Logf("each at its best: Warren %.0f, RabbitMQ %.0f, ratio %.1f", best[0], best[1], best[0]/best[1])
}

// stompRate sends for five seconds, and counts until every message has its receipt and has been delivered.
func stompRate(t *testing.T, address, queue string, window int) float64 {
	sender, reader := harness.STOMPTo(t, address), harness.STOMPTo(t, address)
	defer sender.Close()
	defer reader.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 2*harness.Hang)
	defer cancel()
	err := reader.Ask(ctx, "SUBSCRIBE", nil, "destination", queue, "id", "1", "ack", "client-individual", "prefetch-count", "1000")
	delivered, acknowledged := make(chan struct{}, 1<<20), make(chan error, 1)
	go func() {
		var err error
		for f := range reader.Messages {
			err = errors.Join(err, reader.Tell("ACK", nil, "id", f.Header.Get("ack")))
			delivered <- struct{}{}
		}
		acknowledged <- err
	}()
	body, began, sent := make([]byte, 1024), time.Now(), 0
	for open := 0; err == nil && (open > 0 || time.Since(began) < 5*time.Second); {
		if open < window && time.Since(began) < 5*time.Second {
			err = sender.Tell("SEND", body, "destination", queue, "persistent", "true", "receipt", strconv.Itoa(sent))
			sent, open = sent+1, open+1
			continue
		}
		_, err = sender.Answer(ctx)
		open--
	}
	for n := 0; n < sent && err == nil; n++ {
		select {
		case <-delivered:
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	rate := float64(sent) / time.Since(began).Seconds()
	if err := errors.Join(err, reader.Ask(ctx, "DISCONNECT", nil), <-acknowledged); err != nil {
		t.Fatalf("%s with the window %d: %v", address, window, err)
	}
	return rate
}
