//go:build ci

package simulation

import (
	"context"
	"testing"
	"time"

	mqtt "warren/dataplane/door/mqtt/packet"
)

// A subscriber that has sent a PUBREC takes every later message with that identifier for a repeat, until it gets the PUBREL. The queue no
// longer has the message, so only the stored handshake tells the next connection to send the PUBREL again.
func TestStagedNextConnectionFinishesADeliveryWithQoS2(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, first, second := c.roles()
		must(t, setPolicy(leader, mirrored))
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		login := mqtt.Login{ClientID: "subscriber"}
		subscriber := first.device(login)
		_, err := subscriber.Ask(ctx, &mqtt.Packet{Type: mqtt.Subscribe, Filters: []mqtt.Filter{{Text: "data", QoS: 2}}}, mqtt.SubAck)
		must(t, err)
		must(t, leader.device(sensor("publisher")).Publish(ctx, &mqtt.Packet{Topic: "data", QoS: 2, Payload: []byte("once")}))
		var delivery *mqtt.Packet
		select {
		case delivery = <-subscriber.Messages:
		case <-ctx.Done():
		}
		if delivery == nil || delivery.QoS != 2 {
			t.Fatalf("the subscriber gets %+v, want a message with QoS 2", delivery)
		}
		_, err = subscriber.Ask(ctx, &mqtt.Packet{Type: mqtt.PubRec, ID: delivery.ID}, mqtt.PubRel)
		must(t, err)
		time.Sleep(time.Second) // the queue removes the message meanwhile
		subscriber.Close()

		subscriber = second.device(login)
		release, err := subscriber.Answer(ctx, mqtt.PubRel)
		if err != nil || release.ID != delivery.ID {
			t.Fatalf("the next connection gets %+v, error %v; want the PUBREL for %d", release, err, delivery.ID)
		}
		time.Sleep(time.Second)
		if len(subscriber.Messages) > 0 {
			t.Error("the message is delivered again")
		}
	})
}
