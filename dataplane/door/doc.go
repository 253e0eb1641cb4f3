// Package door accepts the connections of clients, and enforces the rules on connections, channels and publishes that all
// protocols share. A protocol then only parses, translates and writes.
//
// An [Acceptor] owns the listeners. A [Client] is the door's side of one connection, and a [Conn] the protocol's side. Likewise, a
// [Channel] is the door's side of one channel, and a [ChannelFrontend] the protocol's. The [Backend] is the broker behind the door, which no
// protocol can reach past these rules.
//
//	client ── Protocol ──calls──▶ Client, Channel       ──calls──▶ Backend, Session, ChannelBackend
//	                   ◀──calls── Conn, ChannelFrontend ◀──calls── Sink
//
//	door.go        listeners, the register of connections, the alarm
//	admission.go   places for connections that have not logged in
//	client.go      TLS, login and virtual host of one connection
//	ticket.go      the gate of an adoption
//	channel.go     reserved names, and limits of consumers
//	publish.go     size, user_id and time to live of a message; the size of a transaction
//	transaction.go the messages of open transactions
//	memory.go      the memory of newcomers, unfinished bodies and unread deliveries
//	sendbuffer.go  how frames are gathered into writes
//	heartbeats.go  clients that have fallen silent
//	overdue.go     the consumer timeout
//	backend.go     what the broker behind the door implements
//
// Each of its parts imports only the parts below it in this list:
//
//   - amqp: the server of AMQP 0-9-1, with its codec and the client that shovels use.
//   - amqp10: the server of AMQP 1.0.
//   - mqtt: the server of MQTT.
//   - stomp: the server of STOMP.
//   - websocket: WebSockets as a transport for any protocol.
//   - incoming: the memory limit for the bodies that clients are still sending.
//   - outgoing: the memory limit for the deliveries that clients have yet to read.
//
// # Terms
//
//   - The door is this package's layer between the protocols and the broker. A node has one Acceptor for all protocols.
//   - A local connection comes from within this process. A job is a local shovel, federation link or mover.
//   - An adoption takes a virtual host over from a RabbitMQ cluster, the old cluster. Its mover copies the messages. A [Ticket] says
//     whether a client is served here or passed through to the old cluster, and which queues are withheld because they are being moved.
//   - A sealed cluster ([warren/metadata/state.Seal]) refuses all clients.
//   - An alarm says that memory or disk space is short, or that a virtual host exceeds its quota. It blocks publishers: their connections
//     are not read.
//   - To settle a delivery is to acknowledge, reject or requeue it.
//   - A consumer's window bounds its deliveries that are not written to the socket yet; see [Consume].
//   - The spool is disk space for what clients have yet to read, to complete or to commit.
//   - A device is a client with a lasting identity, as in MQTT. A link is a sender or receiver of AMQP 1.0.
//
// Errors have the codes of AMQP 0-9-1, and arguments are its field tables, since RabbitMQ uses both for every protocol.
//
// # Adding a protocol
//
// No protocol is implemented as a client of another protocol inside the node. A protocol gets a [Channel], never the broker's own channel behind it,
// and can publish only a message that the door has accepted. Four duties remain with each protocol:
//
//   - Only the protocol knows when a publish begins, so it must wait there while an alarm blocks publishers. It calls AwaitAlarm before it reads the
//     body, or AwaitAdmission if it has read the whole message already.
//   - It collects a large body in Client.Bodies.
//   - It counts in Client.Held the messages that it holds for its client (memory.md, Deliveries).
//   - It writes through a [SendBuffer], which batches small frames, and writes large bodies without copying them.
//
// TestEveryProtocolMeetsTheRules tries each rule with each protocol on a whole node, and fails if a protocol has no test client. WebSocket is a
// listener that hands out each connection before its handshake, as a TLS listener does. So any protocol can run over WebSocket, under the same
// limits.
package door
