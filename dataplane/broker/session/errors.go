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

func noQueue(name, vhost string) error {
	return door.Errorf(door.NotFound, "no queue '%s' in vhost '%s'", name, vhost)
}

func locked(name, vhost string) error {
	e := &state.Error{Code: state.CodeLocked, Kind: state.KindQueue, Name: name, Vhost: vhost}
	return door.Errorf(door.ResourceLocked, "%s", e.Error())
}

// down is RabbitMQ's answer for a queue whose master's node is down and that nobody may take over.
func down(q *state.Queue) error {
	e := &state.Error{Code: state.CodeQueueDown, Kind: state.KindQueue, Name: q.Name, Vhost: q.Vhost, Have: q.Master}
	return refusal(e)
}

// unroutable translates an error of routing.Table.Route.
func unroutable(vhost string, m *message.Message, err error) error {
	var unknown *exchange.UnknownExchangeError
	if errors.As(err, &unknown) {
		return door.Errorf(door.NotFound, "no exchange '%s' in vhost '%s'", m.Exchange, vhost)
	}
	var e *door.Error
	if errors.As(err, &e) {
		return e
	}
	return fmt.Errorf("route a message to exchange %q: %w", m.Exchange, err)
}

// refusal translates a refused proposal for a client.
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

// callError translates what a queue's master answered.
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
		return noQueue(q.Name, q.Vhost)
	}
	return err
}
