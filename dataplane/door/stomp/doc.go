// Package stomp speaks STOMP 1.0, 1.1 and 1.2 with clients as RabbitMQ's plugin does (docs/applications/stomp.md). It is a
// [door.Protocol]: each connection is one channel, and the door has the broker's rules.
//
//	frame.go, parser.go      frames, and their limits
//	destination.go           destinations, and the names of queues
//	headers.go, queues.go    headers as properties of messages, and as settings of queues and consumers
//	conn.go, login.go        a connection's life
//	send.go, subscribe.go, transaction.go   the commands
//	outbox.go, writer.go     what the client is told
//
// A connection has a reader, which carries out the frames in order, and a writer. While the reader waits for the
// broker it reads nothing, so TCP carries the back-pressure to the client.
//
// # Terms
//
//   - The channel (door.Channel) is the connection's way to publish and consume, and the broker is what lies behind it.
//   - A confirm is the broker's answer to a publish. A SEND gets its RECEIPT only after the confirm.
//   - To settle a delivery is to ACK or NACK it.
//   - door.Channel.Drained reopens a consumer's window ([door.Consume]).
//   - A soft error is answered with an ERROR frame, and leaves the connection open.
package stomp
