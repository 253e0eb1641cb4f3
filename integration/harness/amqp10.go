package harness

import (
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	azure "github.com/Azure/go-amqp"
)

// courier sends and expects parcels with AMQP 1.0, at addresses that all brokers know.
type courier struct {
	t       *testing.T
	Ctx     context.Context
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

func CourierAt(t *testing.T, address string) *courier {
	ctx, cancel := context.WithTimeout(t.Context(), 2*Hang)
	t.Cleanup(cancel)
	conn, err := azure.Dial(ctx, "amqp://guest:guest@"+address, &azure.ConnOptions{ContainerID: "courier"})
	c := &courier{t: t, Ctx: ctx, conn: conn}
	c.Did(err)
	t.Cleanup(func() { _ = conn.Close() })
	c.session, err = conn.NewSession(ctx, nil)
	c.Did(err)
	return c
}

func (c *courier) Did(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *courier) Leave() { _, _ = c.session.Close(c.Ctx), c.conn.Close() }

func (c *courier) Sends(queue string) *courier {
	s, err := c.session.NewSender(c.Ctx, "/queue/"+queue, &azure.SenderOptions{
		TargetDurability: azure.DurabilityUnsettledState, SettlementMode: azure.SenderSettleModeUnsettled.Ptr(),
	})
	c.Did(err)
	for _, m := range parcels() {
		c.Did(s.Send(c.Ctx, m, nil))
	}
	return c
}

// Expects compares the bare messages. joined: data may come in other sections.
func (c *courier) Expects(queue string, joined bool) *courier {
	c.t.Helper()
	r, err := c.session.NewReceiver(c.Ctx, "/queue/"+queue,
		&azure.ReceiverOptions{SourceDurability: azure.DurabilityUnsettledState, Credit: 100})
	c.Did(err)
	bare := func(m *azure.Message) []any {
		if joined {
			m.Data = [][]byte{slices.Concat(m.Data...)}
		}
		return []any{m.Header.Durable, m.Properties, m.ApplicationProperties, m.Value, m.Sequence, m.Data}
	}
	for i, want := range parcels() {
		m, err := r.Receive(c.Ctx, nil)
		c.Did(err)
		c.Did(r.AcceptMessage(c.Ctx, m))
		if !reflect.DeepEqual(bare(m), bare(want)) {
			text, _ := json.Marshal(bare(m))
			c.t.Errorf("message %d of %s arrives as %.700s", i, queue, text)
		}
	}
	return c
}
