//go:build ci || compare

package integration

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	azure "github.com/Azure/go-amqp"

	"warren/integration/cluster"
)

// courier sends and expects parcels with AMQP 1.0, at addresses that all brokers know.
type courier struct {
	t       *testing.T
	ctx     context.Context
	conn    *azure.Conn
	session *azure.Session
}

// parcels have what a conversion to AMQP 0-9-1 would lose.
func parcels() []*azure.Message {
	all := []*azure.Message{
		{Data: [][]byte{[]byte("one")}}, {Value: "text"}, {Sequence: [][]any{{int16(1), "two"}}},
		{Data: [][]byte{[]byte("first"), []byte(strings.Repeat("long", 50_000))}},
	}
	for i, m := range all {
		m.Header = &azure.MessageHeader{Durable: true, Priority: 4}
		m.Properties = &azure.MessageProperties{MessageID: fmt.Sprint(i), Subject: new("s"), GroupSequence: new(uint32(3))}
		m.ApplicationProperties = map[string]any{"n": uint64(7), "id": azure.UUID{1}}
	}
	return all
}

func courierAt(t *testing.T, address string) *courier {
	ctx, cancel := context.WithTimeout(t.Context(), 2*hang)
	t.Cleanup(cancel)
	conn, err := azure.Dial(ctx, "amqp://guest:guest@"+address, &azure.ConnOptions{ContainerID: "courier"})
	c := &courier{t: t, ctx: ctx, conn: conn}
	c.did(err)
	t.Cleanup(func() { _ = conn.Close() })
	c.session, err = conn.NewSession(ctx, nil)
	c.did(err)
	return c
}

func (c *courier) did(err error) {
	if c.t.Helper(); err != nil {
		c.t.Fatal(err)
	}
}

func (c *courier) leave() { _, _ = c.session.Close(c.ctx), c.conn.Close() }

func (c *courier) sends(queue string) *courier {
	s, err := c.session.NewSender(c.ctx, "/queue/"+queue, &azure.SenderOptions{
		TargetDurability: azure.DurabilityUnsettledState, SettlementMode: azure.SenderSettleModeUnsettled.Ptr(),
	})
	c.did(err)
	for _, m := range parcels() {
		c.did(s.Send(c.ctx, m, nil))
	}
	return c
}

// expects compares the bare messages. joined: data may come in other sections.
func (c *courier) expects(queue string, joined bool) *courier {
	c.t.Helper()
	r, err := c.session.NewReceiver(c.ctx, "/queue/"+queue,
		&azure.ReceiverOptions{SourceDurability: azure.DurabilityUnsettledState, Credit: 100})
	c.did(err)
	bare := func(m *azure.Message) []any {
		if joined {
			m.Data = [][]byte{slices.Concat(m.Data...)}
		}
		return []any{m.Header.Durable, m.Properties, m.ApplicationProperties, m.Value, m.Sequence, m.Data}
	}
	for i, want := range parcels() {
		m, err := r.Receive(c.ctx, nil)
		c.did(err)
		if c.did(r.AcceptMessage(c.ctx, m)); !reflect.DeepEqual(bare(m), bare(want)) {
			text, _ := json.Marshal(bare(m))
			c.t.Errorf("message %d of %s arrives as %.700s", i, queue, text)
		}
	}
	return c
}

// TestAMQP10ForOperators: the tools show the clients, and a move and a backup keep their messages.
func TestAMQP10ForOperators(t *testing.T) {
	t.Parallel()
	c := cluster.StartConfigured(t, 1, "default_queue_type = quorum")
	if out := c.Ctl(1, "list_amqp10_connections", "--silent"); out != "" {
		t.Errorf("without clients: %q", out)
	}
	client := courierAt(t, c.Address(1)).sends("q").sends("other")
	hasAll(t, c.Ctl(1, "list_connections", "protocol", "container_id"), "{1,0}\tcourier")
	hasAll(t, c.Ctl(1, "list_amqp10_connections", "user", "node"), "guest\t"+c.Name(1))
	hasAll(t, c.Tool("rabbitmq-diagnostics", 1, "check_protocol_listener", "amqp10").Stdout, "is running")
	ask := func(method, url, body string) string {
		r, err := http.NewRequestWithContext(client.ctx, method, url, strings.NewReader(body))
		client.did(err)
		r.SetBasicAuth("guest", "guest")
		r.Header.Set("Content-Type", "application/json")
		answer, err := http.DefaultClient.Do(r)
		client.did(err)
		defer answer.Body.Close()
		text, err := io.ReadAll(answer.Body)
		client.did(err)
		return string(text)
	}
	hasAll(t, ask("GET", c.HTTPAddress(1)+"/api/connections", ""), `"protocol":"AMQP 1-0"`, `"container_id":"courier"`)
	hasAll(t, ask("GET", c.MetricsAddress(1)+"/metrics", ""), `warren_protocol_connections{protocol="amqp10"} 1`)
	peeked := c.Tool("rabbitmq-queues", 1, "peek", "q", "1").Stdout
	if hasAll(t, peeked, "message_id"); strings.Contains(peeked, "x-amqp-1.0") {
		t.Errorf("peek shows the kept sections:\n%s", peeked)
	}
	hasAll(t, ask("POST", c.HTTPAddress(1)+"/api/queues/%2F/other/move", `{"to":"q","count":4}`), `"moved":4`)

	dir, fresh := filepath.Join(t.TempDir(), "backup"), cluster.Start(t, 1)
	backup := func(c *cluster.Cluster, verb string) {
		if out, err := c.Shell(cluster.Binary(t) + " backup " + verb + " -n " + c.Name(1) + " " + dir).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", verb, err, out)
		}
	}
	backup(c, "create")
	backup(fresh, "restore")
	for range 2 {
		courierAt(t, fresh.Address(1)).expects("q", false).leave()
	}
}
