package door

import "warren/dataplane/message/field"

// A client's requests use the same field types as stored messages. These aliases let users of this package name them without importing
// package field.
type (
	// Table is a field table.
	Table = field.Table
	// Decimal is a field value of type D.
	Decimal = field.Decimal
	// Timestamp is a field value of type T.
	Timestamp = field.Timestamp
)
