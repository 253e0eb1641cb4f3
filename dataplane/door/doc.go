// Package door is where the clients of all protocols come in. It holds the broker's rules about connections, channels and
// publishes, so that a protocol only parses, translates and writes (docs/design/protocols.md).
//
//	client ── Protocol ──calls──▶ Client, Channel ──calls──▶ Backend, Session, ChannelBackend
//	                   ◀──calls── Conn, Front     ◀──calls── Sink
//
//	door.go        listeners, the register of connections, the alarm
//	admission.go   places for connections that have not logged in
//	client.go      TLS, login and virtual host of one connection
//	ticket.go      the gate of an adoption
//	channel.go     reserved names, and limits of consumers
//	publish.go     size, user_id and time to live of a message; the size of a transaction
//	bodies.go      the memory of unfinished bodies
//	sendbuffer.go  how frames are gathered into writes
//	heartbeats.go  clients that have fallen silent
//	overdue.go     the consumer timeout
//	backend.go     what the broker behind the door implements
//
// Errors have the codes of AMQP 0-9-1, and arguments are its field tables, since RabbitMQ uses both for every protocol.
package door
