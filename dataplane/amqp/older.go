package amqp

import "warren/dataplane/door"

// Programs written for earlier releases call package declare, which is offered for import, with these names. Warren
// itself uses those of package door.
type (
	Binding         = door.Binding
	Consume         = door.Consume
	Decimal         = door.Decimal
	Error           = door.Error
	ExchangeDeclare = door.ExchangeDeclare
	QueueDeclare    = door.QueueDeclare
	Table           = door.Table
	Timestamp       = door.Timestamp
)

// The codes of declare's refusals.
const (
	NotImplemented     = door.NotImplemented
	PreconditionFailed = door.PreconditionFailed
	SyntaxError        = door.SyntaxError
)
