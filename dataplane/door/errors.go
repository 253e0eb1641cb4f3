package door

import (
	"context"
	"errors"
	"fmt"
)

// Reply codes of AMQP 0-9-1 section 1.2, with RabbitMQ's use of them.
const (
	ReplySuccess       = 200
	ContentTooLarge    = 311
	NoRoute            = 312
	NoConsumers        = 313
	ConnectionForced   = 320
	InvalidPath        = 402
	AccessRefused      = 403
	NotFound           = 404
	ResourceLocked     = 405
	PreconditionFailed = 406
	FrameError         = 501
	SyntaxError        = 502
	CommandInvalid     = 503
	ChannelError       = 504
	UnexpectedFrame    = 505
	ResourceError      = 506
	NotAllowed         = 530
	NotImplemented     = 540
	InternalError      = 541
)

// Error is an AMQP exception, which a client receives in channel.close or connection.close.
type Error struct {
	Code uint16
	// Text comes after the code's name in the reply text: "no queue 'q' in vhost '/'" is sent as
	// "NOT_FOUND - no queue 'q' in vhost '/'". The whole is cut at 255 octets.
	Text string

	Cause uint32 // the request that caused it, as its protocol numbers them; 0 if unknown
	// Kind distinguishes errors that share one code in AMQP 0-9-1, but have different codes in other protocols.
	Kind ErrorKind
	// Remedy tells an operator what to do about the error. It goes into the log, and not to the client.
	Remedy string
}

// ErrorKind is a finer classification of an Error than its code; see Error.Kind.
type ErrorKind uint8

// Kinds of errors.
const (
	NoSuchVHost ErrorKind = iota + 1
	LimitReached
	Overloaded   // the node is at fault and not the client, which may try again
	ReservedName // no permission would allow the operation
	QueueDown    // the queue exists, but has no master at present
	InExclusiveUse
)

// OfKind sets the kind, and returns the error.
func (e *Error) OfKind(k ErrorKind) *Error {
	e.Kind = k
	return e
}

// Errorf makes an Error.
func Errorf(code uint16, format string, args ...any) *Error {
	return &Error{Code: code, Text: fmt.Sprintf(format, args...)}
}

// Error is the reply text.
func (e *Error) Error() string {
	if e.Text == "" {
		return CodeName(e.Code)
	}
	return CodeName(e.Code) + " - " + e.Text
}

// IsConnectionError reports whether the exception closes the connection and not only the channel.
func (e *Error) IsConnectionError() bool {
	switch e.Code {
	case ContentTooLarge, NoRoute, NoConsumers, AccessRefused, NotFound, ResourceLocked, PreconditionFailed:
		return false
	}
	return true
}

// CodeName is the code's name as RabbitMQ writes it, such as NOT_FOUND.
func CodeName(code uint16) string {
	switch code {
	case ReplySuccess:
		return "REPLY_SUCCESS"
	case ContentTooLarge:
		return "CONTENT_TOO_LARGE"
	case NoRoute:
		return "NO_ROUTE"
	case NoConsumers:
		return "NO_CONSUMERS"
	case ConnectionForced:
		return "CONNECTION_FORCED"
	case InvalidPath:
		return "INVALID_PATH"
	case AccessRefused:
		return "ACCESS_REFUSED"
	case NotFound:
		return "NOT_FOUND"
	case ResourceLocked:
		return "RESOURCE_LOCKED"
	case PreconditionFailed:
		return "PRECONDITION_FAILED"
	case FrameError:
		return "FRAME_ERROR"
	case SyntaxError:
		return "SYNTAX_ERROR"
	case CommandInvalid:
		return "COMMAND_INVALID"
	case ChannelError:
		return "CHANNEL_ERROR"
	case UnexpectedFrame:
		return "UNEXPECTED_FRAME"
	case ResourceError:
		return "RESOURCE_ERROR"
	case NotAllowed:
		return "NOT_ALLOWED"
	case NotImplemented:
		return "NOT_IMPLEMENTED"
	}
	return "INTERNAL_ERROR"
}

// ErrNotUp says that the node takes no part in its cluster at present.
var ErrNotUp = errors.New("the node is not up in its cluster at present")

// AsError finds the AMQP exception in err. A call that has ended because its node no longer serves gets 320, like the
// node's other clients, so that the client tries another node. Any other error becomes 541, and internal is then true.
func AsError(err error) (e *Error, internal bool) {
	if errors.As(err, &e) {
		return e, false
	}
	if errors.Is(err, ErrNotUp) || errors.Is(err, context.Canceled) {
		return Errorf(ConnectionForced, "the node has stopped serving; connect again"), false
	}
	return &Error{Code: InternalError}, true
}
