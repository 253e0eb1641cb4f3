// Package fastclient is the AMQP 0-9-1 client of the measurements. It does only what is needed to publish with confirms and to consume, and is
// so fast that on a small machine the brokers are measured and not the client.
//
// Start at [Dial], which opens a connection with one channel. A connection either publishes ([Conn.Publish], with a prepared [Template])
// or consumes ([Conn.Consume], [Conn.Ack]). [Conn.Next] reads the next [Event] in both cases; what it returns is valid until the next call,
// so that no memory is allocated per message. Queues are declared and deleted with another client.
//
// One goroutine may write and another may read a Conn at the same time. Any may call Close.
package fastclient
