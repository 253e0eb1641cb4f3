package amqp10

import (
	"errors"

	"warren/dataplane/door"
	"warren/dataplane/message/amqp10/wire"
)

var conditions = map[uint16]wire.Symbol{
	door.AccessRefused: wire.UnauthorizedAccess, door.NotFound: wire.NotFound, door.ResourceLocked: wire.ResourceLocked,
	door.PreconditionFailed: wire.PreconditionFailed, door.NotAllowed: wire.NotAllowed,
	door.NotImplemented: wire.NotImplemented, door.ResourceError: wire.ResourceLimitExceeded,
	door.SyntaxError: wire.InvalidField, door.CommandInvalid: wire.InvalidField,
}

// errorOf is what a client is told of an error.
func errorOf(err error) *wire.Error {
	if own, ok := errors.AsType[*wire.Error](err); ok {
		return own
	}
	e, _ := door.AsError(err)
	condition, known := conditions[e.Code]
	switch {
	case e.Code == door.ConnectionForced:
		return wire.Errorf(wire.ConnectionForced, "Connection forced: %s", e.Text)
	case e.Kind == door.LimitReached || e.Kind == door.Overloaded:
		condition = wire.ResourceLimitExceeded
	case e.Kind == door.QueueDown: // as in RabbitMQ, whose clients take not-found as final
		return wire.Errorf(wire.InternalError, "%s", e.Text)
	case !known:
		return wire.Errorf(wire.InternalError, "%v; the node's log has the cause", e)
	}
	return wire.Errorf(condition, "%v", e)
}

// isRefusal tells the errors that a client can be told from those of its socket.
func isRefusal(err error) bool {
	_, own := errors.AsType[*wire.Error](err)
	_, common := errors.AsType[*door.Error](err)
	return own || common
}

func hasCode(err error, code uint16) bool {
	e, ok := errors.AsType[*door.Error](err)
	return ok && e.Code == code
}

func hasKind(err error, kind door.ErrorKind) bool {
	e, ok := errors.AsType[*door.Error](err)
	return ok && e.Kind == kind
}

// endsConnection reports whether the node is at fault, so that the client should try another one.
func endsConnection(err error) bool {
	told := errorOf(err).Condition
	return told == wire.ConnectionForced || told == wire.InternalError && !hasKind(err, door.QueueDown)
}

// endsSession reports whether an error of one link reaches beyond it. A refused right does, as in RabbitMQ.
func endsSession(err error) bool {
	e, ok := errors.AsType[*door.Error](err)
	return ok && e.Code == door.AccessRefused && e.Kind != door.ReservedName || endsConnection(err)
}

func unsupported(what, remedy string) *wire.Error {
	return wire.Errorf(wire.NotImplemented, "%s not supported: %s", what, remedy)
}

var (
	errTransactions = unsupported("Transactions are", "wait for the outcome accepted instead")
	errRecovery     = unsupported("Link recovery is", "attach a new link, and send unsettled messages again")
	errSettleSecond = unsupported("rcv-settle-mode second is", "use first")
)
