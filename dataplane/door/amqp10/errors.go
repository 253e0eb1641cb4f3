package amqp10

import (
	"errors"

	"warren/dataplane/door"
	"warren/dataplane/message/amqp10wire"
)

// conditions maps the reply codes of AMQP 0-9-1, which the broker uses internally, to the error conditions of AMQP 1.0.
var conditions = map[uint16]amqp10wire.Symbol{
	door.AccessRefused: amqp10wire.UnauthorizedAccess, door.NotFound: amqp10wire.NotFound, door.ResourceLocked: amqp10wire.ResourceLocked,
	door.PreconditionFailed: amqp10wire.PreconditionFailed, door.NotAllowed: amqp10wire.NotAllowed,
	door.NotImplemented: amqp10wire.NotImplemented, door.ResourceError: amqp10wire.ResourceLimitExceeded,
	door.SyntaxError: amqp10wire.InvalidField, door.CommandInvalid: amqp10wire.InvalidField,
}

// toWireError converts an error into the AMQP 1.0 error that the client receives.
func toWireError(err error) *amqp10wire.Error {
	if own, ok := errors.AsType[*amqp10wire.Error](err); ok {
		return own
	}
	e, _ := door.AsError(err)
	condition, known := conditions[e.Code]
	switch {
	case e.Code == door.ConnectionForced:
		return amqp10wire.Errorf(amqp10wire.ConnectionForced, "Connection forced: %s", e.Text)
	case e.Kind == door.LimitReached || e.Kind == door.Overloaded:
		condition = amqp10wire.ResourceLimitExceeded
	case e.Kind == door.QueueDown: // as in RabbitMQ, whose clients do not retry after not-found
		return amqp10wire.Errorf(amqp10wire.InternalError, "%s", e.Text)
	case !known:
		return amqp10wire.Errorf(amqp10wire.InternalError, "%v; the node's log has the cause", e)
	}
	return amqp10wire.Errorf(condition, "%v", e)
}

// isReportable reports whether err can be reported to the client, unlike a failure of the socket.
func isReportable(err error) bool {
	_, own := errors.AsType[*amqp10wire.Error](err)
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
	wireErr := toWireError(err).Condition
	return wireErr == amqp10wire.ConnectionForced || wireErr == amqp10wire.InternalError && !hasKind(err, door.QueueDown)
}

// endsSession reports whether an error of one link also ends its session. As in RabbitMQ, a missing permission does.
func endsSession(err error) bool {
	e, ok := errors.AsType[*door.Error](err)
	return ok && e.Code == door.AccessRefused && e.Kind != door.ReservedName || endsConnection(err)
}

func unsupported(what, remedy string) *amqp10wire.Error {
	return amqp10wire.Errorf(amqp10wire.NotImplemented, "%s not supported: %s", what, remedy)
}

var (
	errTransactions = unsupported("Transactions are", "wait for the outcome accepted instead")
	errRecovery     = unsupported("Link recovery is", "attach a new link, and send unsettled messages again")
	errSettleSecond = unsupported("rcv-settle-mode second is", "use first")
)
