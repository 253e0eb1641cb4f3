package bridge

import (
	"bytes"
	"slices"
	"testing"

	"warren/dataplane/door/amqp/amqpclient"
	"warren/dataplane/message/amqp10wire"
)

func TestSenderGivesRabbitMQABody(t *testing.T) {
	head, footer := amqp10wire.Append(nil, amqp10wire.KindProperties.With("id")), []byte{0, 0x53, 0x78, 0xc1, 1, 0}
	null, yes := []byte{0, 0x53, 0x77, 0x40}, []byte{0, 0x53, 0x77, 0x41}
	for _, bodies := range [][2][]byte{{nil, null}, {yes, yes}} {
		s := &Sender{Edit: func([]byte) ([]byte, error) { return slices.Concat(head, bodies[0], footer), nil }}
		s.brokerNeedsBody = true
		got, err := s.encode(amqpclient.Content{Properties: []byte{0, 0}})
		if want := slices.Concat(head, bodies[1], footer); err != nil || !bytes.Equal(got, want) {
			t.Errorf("sent %x (%v), want %x", got, err, want)
		}
	}
}
