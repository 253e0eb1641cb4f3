// Package amqp10 speaks AMQP 1.0 with clients as RabbitMQ 4.2.5 does (protocols.md, AMQP 1.0). The rules that hold for
// all protocols are in package door, the encoding in package wire, and the stored form of a message in package convert.
//
// A connection has a reader, which cuts frames and joins the parts of messages, and a writer. Each session is one
// [door.Channel] with one goroutine, which owns its links. It takes frames and the broker's news from an inbox, and
// never waits for its client or for room in a queue: a link that has to wait keeps its messages, and the others go on.
package amqp10
