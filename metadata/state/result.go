package state

import "fmt"

// Result is the outcome of a command. It is the same on every node.
type Result struct {
	Index   uint64 `msgpack:"i"` // Raft index of the entry that decided it
	Err     *Error `msgpack:"e"` // the refusal; nil on success
	Queue   uint64 `msgpack:"q"` // DeclareQueue, DeleteQueue: the queue's ID
	Created bool   `msgpack:"c"` // for a declaration: the object did not exist before
	// Parts has a byte for each command of a Batch: the Code of its refusal, or 0.
	Parts string `msgpack:"p,omitempty"`
}

// Code says why a command was refused.
type Code uint8

const (
	// CodeStale: the command was computed from state that has changed since; the proposer should read the state again.
	CodeStale Code = iota + 1
	CodeNotFound
	CodeExists
	// CodeInequivalent: the object was declared again with another value of Error.Key (AMQP 406).
	CodeInequivalent
	// CodeLocked: the queue is exclusive to another connection (AMQP 405).
	CodeLocked
	// CodeQueueDown: the queue has no master now (AMQP 404, RabbitMQ's text for an inaccessible home node).
	CodeQueueDown
	CodeInUse
	// CodeLastSynchronised: the member may not be dropped, because too few synchronised copies would remain.
	CodeLastSynchronised
	// CodeNoNode: no node can take a copy of the queue.
	CodeNoNode
	// CodeInvalid: the command is not allowed; Detail says why.
	CodeInvalid
	// CodeForgotten: the outcome of a repeated proposal is no longer known.
	CodeForgotten
	// CodePattern: a policy's pattern takes too long on a name; nothing was proposed.
	CodePattern
	// CodeLimit: the vhost has as many queues as its limit allows; Detail is the limit (AMQP 406).
	CodeLimit
	// CodeFeature: the feature flag Name is not enabled, or not supported; Detail says where.
	CodeFeature
	// CodeRefusedBefore: this is a retry of a request that was refused. A proposer that has missed the reason makes a new request.
	CodeRefusedBefore
)

// Error is the refusal of a command. errors.Is compares it with the Err… values by Code alone, and errors.As gives access to its fields.
// Its text is RabbitMQ's where RabbitMQ has one, without the name of the AMQP reply code in front.
type Error struct {
	Code   Code   `msgpack:"c"`
	Kind   Kind   `msgpack:"k"`
	Name   string `msgpack:"n"`
	Vhost  string `msgpack:"v"`
	Key    string `msgpack:"y"` // CodeInequivalent: the property that differs; CodeLimit: the setting of a cluster-wide limit
	Have   string `msgpack:"h"` // CodeInequivalent: the present value as RabbitMQ prints it; CodeQueueDown: the last master
	Want   string `msgpack:"w"` // CodeInequivalent: the value received
	Detail string `msgpack:"d"`
}

// Values for errors.Is.
var (
	ErrStale            = &Error{Code: CodeStale}
	ErrNotFound         = &Error{Code: CodeNotFound}
	ErrExists           = &Error{Code: CodeExists}
	ErrInequivalent     = &Error{Code: CodeInequivalent}
	ErrLocked           = &Error{Code: CodeLocked}
	ErrQueueDown        = &Error{Code: CodeQueueDown}
	ErrInUse            = &Error{Code: CodeInUse}
	ErrLastSynchronised = &Error{Code: CodeLastSynchronised}
	ErrNoNode           = &Error{Code: CodeNoNode}
	ErrInvalid          = &Error{Code: CodeInvalid}
	ErrForgotten        = &Error{Code: CodeForgotten}
	ErrPattern          = &Error{Code: CodePattern}
	ErrLimit            = &Error{Code: CodeLimit}
	ErrFeature          = &Error{Code: CodeFeature}
)

// Is compares codes only.
func (e *Error) Is(target error) bool {
	t, ok := target.(*Error)
	return ok && t.Code == e.Code
}

// Error is the text for clients and logs.
func (e *Error) Error() string {
	where := fmt.Sprintf("%s '%s' in vhost '%s'", e.Kind, e.Name, e.Vhost)
	if e.Vhost == "" {
		where = fmt.Sprintf("%s '%s'", e.Kind, e.Name)
	}
	switch e.Code {
	case CodeStale:
		return fmt.Sprintf("stale: %s: %s", where, e.Detail)
	case CodeNotFound:
		return "no " + where
	case CodeExists:
		return where + " already exists"
	case CodeInequivalent:
		return fmt.Sprintf("inequivalent arg '%s' for %s: received %s but current is %s", e.Key, where, e.Want, e.Have)
	case CodeLocked:
		return "cannot obtain exclusive access to locked " + where +
			". It could be originally declared on another connection or the exclusive property value does not match that of the original declaration."
	case CodeQueueDown:
		return fmt.Sprintf("home node '%s' of durable %s is down or inaccessible", e.Have, where)
	case CodeInUse:
		return where + " in use"
	case CodeLimit:
		if e.Key == SessionLimit {
			return fmt.Sprintf("cannot declare queue '%s': the limit of queues of MQTT sessions (%s) is reached; %s sets it", e.Name, e.Detail, e.Key)
		}
		if e.Key == ClusterQueueLimit {
			return fmt.Sprintf("cannot declare queue '%s': queue limit in cluster (%s) is reached", e.Name, e.Detail)
		}
		return fmt.Sprintf("cannot declare queue '%s': queue limit in vhost '%s' (%s) is reached", e.Name, e.Vhost, e.Detail)
	case CodeLastSynchronised:
		return fmt.Sprintf("%s is the last synchronised member of %s", e.Have, where)
	}
	return where + ": " + e.Detail
}

// Refusal returns Err as an error, or nil if the command succeeded.
func (r Result) Refusal() error {
	if r.Err == nil {
		return nil
	}
	return r.Err
}
