package protocol

import "fmt"

// Code is why a Call failed or a consumer ended; 0 is success. It is an error, so that callers compare with errors.Is.
type Code uint8

// Codes. The AMQP reply code each maps to is in brackets.
const (
	// ErrExclusiveConsumer means that the queue has an exclusive consumer, or that exclusive use was requested while it has consumers
	// [403].
	ErrExclusiveConsumer Code = iota + 1
	// ErrInUse means that a deletion with if-unused has found consumers [406].
	ErrInUse
	// ErrNotEmpty means that a deletion with if-empty has found messages [406].
	ErrNotEmpty
	// ErrDown means that the queue has no master, and will not get one soon [404].
	ErrDown
	// ErrDeleted means that the queue is gone [404].
	ErrDeleted
	// ErrFailover means that the master has changed, and the consumer asked to be cancelled in that case (x-cancel-on-ha-failover).
	ErrFailover
	// ErrUnknownCall means that the master does not know the operation, which comes from a later release [540].
	ErrUnknownCall
	// ErrRefused means that the queue has nacked a dead letter. This code is never sent between nodes.
	ErrRefused
)

// Error implements error.
func (c Code) Error() string {
	switch c {
	case 0:
		return "no error"
	case ErrExclusiveConsumer:
		return "queue in exclusive use"
	case ErrInUse:
		return "queue in use"
	case ErrNotEmpty:
		return "queue not empty"
	case ErrDown:
		return "queue has no master"
	case ErrDeleted:
		return "queue was deleted"
	case ErrFailover:
		return "master of the queue changed"
	case ErrUnknownCall:
		return "operation not known to the master"
	case ErrRefused:
		return "queue refused the message"
	}
	return fmt.Sprintf("queue error %d", uint8(c))
}

// Err is c as an error, nil for success.
func (c Code) Err() error {
	if c == 0 {
		return nil
	}
	return c
}
