package bridgetest

import (
	"encoding/binary"
	"strings"
	"time"

	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/dataplane/message/property"
	"warren/metadata/base/must"
)

// Outbound opens a connection of the node's own client with one channel. It is closed with the test.
func (b *Broker) Outbound() *amqpclient.Channel {
	b.t.Helper()
	c, err := amqpclient.Connect(b.pipe(), amqpclient.Login{VHost: "/", Mechanisms: []string{"EXTERNAL"}, Local: true, Properties: door.Table{door.ResendsProperty: true}})
	must.Succeed(b.t, err)
	b.t.Cleanup(func() { c.Close(time.Second) })
	ch, err := c.Channel()
	must.Succeed(b.t, err)
	return ch
}

// Send publishes messages with their encoded properties unchanged, and then calls Settle.
func (b *Broker) Send(all ...amqpclient.Content) {
	b.t.Helper()
	ch := b.Outbound()
	for _, m := range all {
		must.Succeed(b.t, ch.Publish(m, false))
	}
	ch.Connection().Close(time.Second)
	Settle()
}

// Take removes and returns the next message of a queue, with its encoded properties unchanged.
func (b *Broker) Take(queue string) amqpclient.Content {
	b.t.Helper()
	ch := b.Outbound()
	d, ok, err := ch.Get(queue)
	must.Succeed(b.t, err)
	if !ok {
		b.t.Fatalf("queue %s of %s is empty", queue, b.name)
	}
	must.Succeed(b.t, ch.Ack(d.Tag, false))
	ch.Connection().Close(time.Second)
	return d.Content
}

// Awkward returns encoded properties that client libraries change or cannot read: every property with an empty value; every field type, out
// of order and with a name twice; a long array; deep nesting; and more than a frame holds.
func Awkward() [][]byte {
	sized := func(text string) string { return string(binary.BigEndian.AppendUint32(nil, uint32(len(text)))) + text }
	headers := func(entries string) []byte { return []byte("\x20\x00" + sized(entries)) }
	nested := "V"
	for range 200 {
		nested = "A" + sized(nested)
	}
	empty, _ := property.Append(nil, property.List{Present: ^(property.Expiration | property.UserID | property.DeliveryMode)})
	return [][]byte{
		{0, 0}, empty,
		headers("\x01zt\x02\x01yb\xff\x01xB\xff\x01ws\xff\xfe\x01vu\xff\xfe\x01uI\x80\x00\x00\x00\x01ti\xff\xff\xff\xff" +
			"\x01sl\x80\x00\x00\x00\x00\x00\x00\x00\x01rL\xff\xff\xff\xff\xff\xff\xff\xff\x01qf\x7f\xc0\x00\x01" +
			"\x01pd\x7f\xf0\x00\x00\x00\x00\x00\x00\x01oD\x02\x00\x00\x00\x07\x01nT\xff\xff\xff\xff\xff\xff\xff\xff" +
			"\x01mS" + sized("\xff\x00") + "\x01lx" + sized("\x01") + "\x01kF" + sized("\x00V") + "\x01zV"),
		headers("\x03idsA" + sized(strings.Repeat("b\x01", 9000))),
		headers("\x04deep" + nested),
		headers("\x05largeS" + sized(strings.Repeat("x", 200_000))),
	}
}
