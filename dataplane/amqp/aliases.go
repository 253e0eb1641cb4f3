package amqp

import (
	"warren/dataplane/door"
	"warren/dataplane/info"
)

// These types are common to all protocols, and package door describes them.
type (
	Backend         = door.Backend
	Credentials     = door.Credentials
	User            = door.User
	Standing        = door.Standing
	Rights          = door.Rights
	Question        = door.Question
	Pass            = door.Pass
	ConnectionInfo  = door.ConnectionInfo
	Session         = door.Session
	ChannelInfo     = door.ChannelInfo
	ChannelBackend  = door.ChannelBackend
	Sink            = door.Sink
	Token           = door.Token
	Delivery        = door.Delivery
	Got             = door.Got
	Outcome         = door.Outcome
	Publish         = door.Publish
	ExchangeDeclare = door.ExchangeDeclare
	ExchangeDelete  = door.ExchangeDelete
	Binding         = door.Binding
	QueueDeclare    = door.QueueDeclare
	QueueInfo       = door.QueueInfo
	QueueDelete     = door.QueueDelete
	Consume         = door.Consume
	Error           = door.Error
	Table           = door.Table
	Decimal         = door.Decimal
	Timestamp       = door.Timestamp
	Ticket          = door.Ticket
	Description     = door.Description
	Traffic         = door.Traffic
)

// So are these constants.
const (
	TagImpersonator    = door.TagImpersonator
	KindVHost          = door.KindVHost
	KindQueue          = door.KindQueue
	KindExchange       = door.KindExchange
	KindTopic          = door.KindTopic
	Acked              = door.Acked
	Rejected           = door.Rejected
	Requeued           = door.Requeued
	ViaProperty        = door.ViaProperty
	ViaMover           = door.ViaMover
	Resends            = door.Resends
	ReplySuccess       = door.ReplySuccess
	ContentTooLarge    = door.ContentTooLarge
	NoRoute            = door.NoRoute
	NoConsumers        = door.NoConsumers
	ConnectionForced   = door.ConnectionForced
	InvalidPath        = door.InvalidPath
	AccessRefused      = door.AccessRefused
	NotFound           = door.NotFound
	ResourceLocked     = door.ResourceLocked
	PreconditionFailed = door.PreconditionFailed
	FrameError         = door.FrameError
	SyntaxError        = door.SyntaxError
	CommandInvalid     = door.CommandInvalid
	ChannelError       = door.ChannelError
	UnexpectedFrame    = door.UnexpectedFrame
	ResourceError      = door.ResourceError
	NotAllowed         = door.NotAllowed
	NotImplemented     = door.NotImplemented
	InternalError      = door.InternalError
)

// ErrServerClosed is what Serve returns after Shutdown.
var ErrServerClosed = door.ErrClosed

// Errorf makes an Error.
func Errorf(code uint16, format string, args ...any) *Error {
	return door.Errorf(code, format, args...)
}

// CodeName is the code's name as RabbitMQ writes it, such as NOT_FOUND.
func CodeName(code uint16) string { return door.CodeName(code) }

// TableOf is the opposite of Table.Describe.
func TableOf(args info.Arguments) Table { return door.TableOf(args) }

// ParseExpiration reads the property expiration: a decimal number of milliseconds. The error is RabbitMQ's text.
func ParseExpiration(b []byte) (ms int64, err error) { return door.ParseExpiration(b) }
