package door

import "warren/dataplane/message/field"

// The values in a client's requests are those of stored messages. Code that calls package declare may know them by these names.
type (
	// Table is a field table.
	Table = field.Table
	// Decimal is a field value of type D.
	Decimal = field.Decimal
	// Timestamp is a field value of type T.
	Timestamp = field.Timestamp
)
