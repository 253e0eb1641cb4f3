package amqp

import (
	"sync"

	"warren/dataplane/door/amqp/codec"
	"warren/dataplane/message"
)

// command is one method, with its content, on its way from the reader to a channel's goroutine. For publish, ack, nack and reject,
// m is nil and the arguments are in the other fields, which saves an allocation.
type command struct {
	id        uint32
	m         codec.Method
	tag       uint64 // ack, nack, reject
	multiple  bool
	requeue   bool
	mandatory bool
	immediate bool
	msg       message.Message // publish: the message as received
}

const (
	maxInbox      = 128     // commands
	maxInboxBytes = 1 << 20 // bytes of bodies and properties; an empty inbox accepts a larger message
)

// inbox is a channel's bounded queue of commands: one producer, the reader, and one consumer, the channel.
type inbox struct {
	mu     sync.Mutex
	cmds   []command
	bytes  int // of the bodies and properties in cmds
	closed bool
	wake   chan struct{} // signals the channel's goroutine that a command has come, or that the inbox is closed
	room   chan struct{} // signals the reader that the inbox was emptied or closed
}

func newInbox() inbox {
	return inbox{wake: make(chan struct{}, 1), room: make(chan struct{}, 1)}
}

// offer appends a copy of c, and returns false if the inbox is full. An empty inbox takes a command of any size. A closed inbox
// discards the command and returns true.
func (in *inbox) offer(c *command) bool {
	in.mu.Lock()
	if in.closed {
		in.mu.Unlock()
		return true
	}
	size := len(c.msg.Body) + len(c.msg.Properties)
	if len(in.cmds) > 0 && (len(in.cmds) >= maxInbox || in.bytes+size > maxInboxBytes) {
		in.mu.Unlock()
		return false
	}
	in.cmds = append(in.cmds, *c)
	in.bytes += size
	in.mu.Unlock()
	in.signal(in.wake)
	return true
}

// signal puts a token into c without blocking.
func (in *inbox) signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// close marks the end of the input. Commands that are already in the inbox can still be taken.
func (in *inbox) close() {
	in.mu.Lock()
	in.closed = true
	in.mu.Unlock()
	in.signal(in.wake)
	in.signal(in.room)
}

// take returns all waiting commands, and keeps buf's memory for the next ones. done reports that the inbox is empty and closed.
func (in *inbox) take(buf []command) (cmds []command, done bool) {
	in.mu.Lock()
	cmds, in.cmds = in.cmds, buf[:0]
	in.bytes = 0
	done = in.closed && len(cmds) == 0
	in.mu.Unlock()
	in.signal(in.room)
	return cmds, done
}
