package session

import (
	"errors"
	"fmt"

	"warren/dataplane/door"
	"warren/dataplane/exchange"
	"warren/dataplane/message"
	"warren/dataplane/origin"
	"warren/dataplane/queue/protocol"
	"warren/metadata/state"
)

// noQueueError is the refusal for a queue that does not exist.
func noQueueError(name, vhost string) error {
	return door.Errorf(door.NotFound, "no queue '%s' in vhost '%s'", name, vhost)
}

// lockedError is the refusal for a queue that is exclusive to another connection.
func lockedError(name, vhost string) error {
	e := &state.Error{Code: state.CodeLocked, Kind: state.KindQueue, Name: name, Vhost: vhost}
	return door.Errorf(door.ResourceLocked, "%s", e.Error())
}

// down is RabbitMQ's refusal for a queue whose master's node is down, and that no other node may take over.
func down(q *state.Queue) error {
	e := &state.Error{Code: state.CodeQueueDown, Kind: state.KindQueue, Name: q.Name, Vhost: q.Vhost, Have: q.Master}
	return refusal(e)
}

// unroutable translates an error of routing.Table.Route into the error for the publisher.
func unroutable(vhost string, m *message.Message, err error) error {
	if _, ok := errors.AsType[*exchange.UnknownExchangeError](err); ok {
		return door.Errorf(door.NotFound, "no exchange '%s' in vhost '%s'", m.Exchange, vhost)
	}
	if e, ok := errors.AsType[*door.Error](err); ok {
		return e
	}
	return fmt.Errorf("route a message to exchange %q: %w", m.Exchange, err)
}

// refusal translates the metadata's refusal of a command into the AMQP error for the client. Other errors, and nil, are returned
// unchanged.
func refusal(err error) error {
	var e *state.Error
	if !errors.As(err, &e) {
		return err
	}
	switch e.Code {
	case state.CodeQueueDown:
		return door.Errorf(door.NotFound, "%s", e.Error()).OfKind(door.QueueDown)
	case state.CodeNotFound:
		return door.Errorf(door.NotFound, "%s", e.Error())
	case state.CodeInequivalent, state.CodeInUse, state.CodeInvalid, state.CodeExists, state.CodePattern, state.CodeFeature:
		return door.Errorf(door.PreconditionFailed, "%s", e.Error())
	case state.CodeLimit:
		return door.Errorf(door.PreconditionFailed, "%s", e.Error()).OfKind(door.LimitReached)
	case state.CodeLocked:
		return door.Errorf(door.ResourceLocked, "%s", e.Error())
	}
	return err
}

// callError translates the error of a call to q's master into the AMQP error for the client. Other errors, and nil, are returned
// unchanged.
func callError(q *state.Queue, err error) error {
	if err == nil {
		return nil
	}
	where := fmt.Sprintf("queue '%s' in vhost '%s'", q.Name, q.Vhost)
	switch {
	case errors.Is(err, protocol.ErrExclusiveConsumer):
		return door.Errorf(door.AccessRefused, "%s in exclusive use", where).OfKind(door.InExclusiveUse)
	case errors.Is(err, protocol.ErrInUse):
		return door.Errorf(door.PreconditionFailed, "%s in use", where)
	case errors.Is(err, protocol.ErrNotEmpty):
		return door.Errorf(door.PreconditionFailed, "%s not empty", where)
	case errors.Is(err, protocol.ErrDown):
		return down(q)
	case errors.Is(err, protocol.ErrDeleted), errors.Is(err, origin.ErrClosed):
		return noQueueError(q.Name, q.Vhost)
	}
	return err
}
