// Package mqtt serves MQTT 3.1, 3.1.1 and 5 through a door, with RabbitMQ's queues, bindings and properties (docs/applications/mqtt.md). How
// sessions survive their nodes is in docs/design/mqtt.md.
//
// A connection has one goroutine, which reads. What the client is to be told gathers in its outbox, and a second goroutine exists
// only while there is something to write.
//
// Lock order: conn.calls, the broker's, outbox.mu, those of the door.Device.
package mqtt
