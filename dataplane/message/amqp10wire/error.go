package amqp10wire

import (
	"fmt"
	"strings"
)

// Conditions of errors (section 2.8.15 and the following).
const (
	InternalError         Symbol = "amqp:internal-error"
	NotFound              Symbol = "amqp:not-found"
	UnauthorizedAccess    Symbol = "amqp:unauthorized-access"
	DecodeError           Symbol = "amqp:decode-error"
	ResourceLimitExceeded Symbol = "amqp:resource-limit-exceeded"
	NotAllowed            Symbol = "amqp:not-allowed"
	InvalidField          Symbol = "amqp:invalid-field"
	NotImplemented        Symbol = "amqp:not-implemented"
	ResourceLocked        Symbol = "amqp:resource-locked"
	PreconditionFailed    Symbol = "amqp:precondition-failed"
	ResourceDeleted       Symbol = "amqp:resource-deleted"
	IllegalState          Symbol = "amqp:illegal-state"
	ConnectionForced      Symbol = "amqp:connection:forced"
	FramingError          Symbol = "amqp:connection:framing-error"
	HandleInUse           Symbol = "amqp:session:handle-in-use"
	UnattachedHandle      Symbol = "amqp:session:unattached-handle"
	TransferLimitExceeded Symbol = "amqp:link:transfer-limit-exceeded"
	MessageSizeExceeded   Symbol = "amqp:link:message-size-exceeded"
)

// Error is why a delivery, a link, a session or a connection has failed.
type Error struct {
	Condition   Symbol
	Description string
}

// maxDescription limits an error's description, so that any error fits into a frame of MinFrameSize.
const maxDescription = 400

// Errorf makes an Error.
func Errorf(condition Symbol, format string, args ...any) *Error {
	text := fmt.Sprintf(format, args...)
	return &Error{condition, strings.ToValidUTF8(text[:min(len(text), maxDescription)], "?")}
}

// Error implements error.
func (e *Error) Error() string { return string(e.Condition) + ": " + e.Description }

// readError converts the error field of a performative, and returns nil if it is null.
func readError(c composite) *Error {
	if c.kind == 0 {
		return nil
	}
	return Errorf(Symbol(fmt.Sprintf("%.80s", c.text(0).Value)), "%s", c.text(1).Value) // truncated, because it is logged
}

func (e *Error) field() any {
	if e == nil {
		return nil
	}
	return KindError.With(e.Condition, e.Description)
}
