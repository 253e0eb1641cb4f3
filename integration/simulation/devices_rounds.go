package simulation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	mqtt "warren/dataplane/door/mqtt/packet"
	"warren/dataplane/door/stomp/stomptest"
)

// The clients in this file are owed messages only while their connections do not break. Each works in rounds, and a round whose
// connection breaks is forgotten. A round that lacks a message never ends, and fates.judge names that message.

// roundSize is how many messages STOMP sends in a round. A burst has up to five times as many.
const roundSize = 20

// subscribeDuringBursts subscribes to topics while a gateway publishes their retained messages. Each acknowledged message must come,
// live or as a retained one.
func (f *fleet) subscribeDuringBursts(rng *rand.Rand) {
	const client = "a subscriber during a burst of retained messages"
	for round := 0; sleep(f.ctx, upTo(rng, 2*time.Second)) == nil; round++ {
		prefix := fmt.Sprint("burst/", round, "/")
		f.visit(f.ctx, rng, deviceLogin(fmt.Sprint("gateway", round), true), func(gateway connection) {
			f.visit(f.done, rng, deviceLogin(fmt.Sprint("panel", round), true), func(panel connection) {
				defer f.forget(client)
				var burst sync.WaitGroup
				pauses := fork(rng)
				subscribing, answered := context.WithCancel(gateway.ctx)
				burst.Go(func() { f.publishBurst(subscribing, gateway, client, prefix, pauses) })
				subscribed := panel.subscribe(prefix+"+", 1)
				answered()
				burst.Wait()
				for subscribed && f.isOwed(client) {
					select {
					case m := <-panel.Messages:
						if subscribed = m != nil && panel.Acknowledge(panel.ctx, m) == nil; subscribed {
							f.paid(client, m.Topic)
						}
					case <-panel.Answers: // only PINGRESP comes now
					case <-panel.ctx.Done():
						return
					}
				}
			})
		})
	}
}

// publishBurst publishes until ctx ends, and only then waits for the acknowledgements.
func (f *fleet) publishBurst(ctx context.Context, c connection, owedTo, prefix string, rng *rand.Rand) {
	var id uint16
	for id < 5*roundSize && sleep(ctx, upTo(rng, time.Millisecond)) == nil {
		id++
		if c.Send(&mqtt.Packet{Type: mqtt.Publish, ID: id, Topic: fmt.Sprint(prefix, id), QoS: 1, Retain: true, Payload: []byte("on")}) != nil {
			return
		}
	}
	for range id {
		a := c.answer()
		if a == nil {
			return
		}
		if a.Type == mqtt.PubAck && !a.Reason.Failed() {
			f.owe(owedTo, fmt.Sprint(prefix, a.ID))
		}
	}
}

// takeAutomatically fills a queue, and empties it with STOMP's ack:auto in short connections that end in good order. After a
// connection has broken it takes another queue, since the broker may go on writing to the broken one.
func (f *fleet) takeAutomatically(rng *rand.Rand) {
	const client = "a STOMP subscriber with ack:auto"
	queue, sent := 0, 0
	ctx, finish := context.WithCancel(f.done)
	defer finish()
	f.speak(ctx, rng, func(life context.Context, c *stomptest.Client) {
		destination := fmt.Sprint("/queue/taken-automatically-", queue)
		if !f.isOwed(client) {
			if sleep(f.ctx, time.Second) != nil {
				finish()
				return
			}
			for range roundSize {
				sent++
				if body := strconv.Itoa(sent); c.Ask(life, "SEND", []byte(body), "destination", destination, "persistent", "true") == nil {
					f.owe(client, body)
				}
			}
		}
		if c.Tell("SUBSCRIBE", nil, "destination", destination, "id", "1") != nil ||
			sleep(life, time.Duration(rng.IntN(3))*upTo(rng, 5*time.Millisecond)) != nil || c.Ask(life, "DISCONNECT", nil) != nil {
			queue++
			f.forget(client)
			return
		}
		for len(c.Messages) > 0 { // all have come before the receipt
			f.paid(client, string((<-c.Messages).Body))
		}
	})
}
