// Package amqp serves the connections and channels of AMQP 0-9-1 clients, as RabbitMQ does. The rules that hold
// for all protocols are in package door; this package knows no queue, no exchange and no storage.
//
// # Where to start
//
// [Server] is a [door.Protocol]. [door.Client], [door.Channel] and [door.Sink] are the whole boundary:
//
//	client ── connection ── channel ──calls──▶ door.Channel      publish, consume, declare, settle, …
//	                                ◀──calls── Sink              deliver, confirm, return, cancel, fail
//
// # Goroutines and limits
//
// A connection has a reader, which cuts frames and assembles contents (reader.go), and a writer, which takes turns over the
// channels that have something to say (writer.go). Each channel has one goroutine that carries out its methods in order
// (channel.go) from a bounded inbox. When an inbox is full, because the backend holds the channel back or the client does
// not read its replies, the reader stops reading, and TCP carries the back-pressure to the client.
//
// What the backend tells a channel through its [door.Sink] goes into the channel's outbox (outbox.go) and never blocks the
// backend: deliveries are bounded by a window per consumer, confirms are bits that are coalesced when the writer gets to
// them, and replies are bounded because a channel handles no further method while its outbox is too full.
//
// # Terms
//
//   - The backend is the broker behind the door, which routes and stores.
//   - A hard error closes the connection, and a soft error only its channel.
//   - While the old cluster of an adoption still serves a virtual host, its clients are passed through: this node relays their frames
//     (pass.go).
//
// For the other terms, see [warren/dataplane/door] (adoption, a consumer's window, spool, to settle).
//
// Frames and methods are in package codec, and the other side of the protocol is package amqpclient.
package amqp
