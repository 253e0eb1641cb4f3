// Package amqpclient is the AMQP 0-9-1 client with which a node connects to a broker, for shovels, federation, adoption and the
// HTTP API. A client library would decode each message's properties and encode them again, which changes some and fails on
// others. Here they stay bytes.
//
// A [Conn] has one reading and one writing goroutine, and one lock that also guards its channels and windows. A [Channel] keeps
// deliveries and verdicts until its user reads them. Whatever the broker sends, memory stays bounded, and at worst the
// connection fails.
//
// # Terms
//
//   - A call is a method that waits for the broker's answer. A channel has one call at a time.
//   - A [Verdict] is the broker's answer to a publish: confirmed, nacked or returned.
//   - A [Window] bounds the bytes of a channel's deliveries. A window that overflows discards all further deliveries without
//     acknowledging them, so the broker delivers them again after the channel is closed.
//   - The [Budget] is the memory that all windows of a node share. A turn is the permission to hold one message beyond it.
//   - The spool is disk space for the bodies that find no memory. A spooled body is lent while it is being published to this
//     node, and then counts as being in memory.
//   - A job is a shovel, a federation link or the mover of an adoption. An adoption takes a virtual host over from a RabbitMQ cluster, and
//     its mover transfers the messages.
package amqpclient
