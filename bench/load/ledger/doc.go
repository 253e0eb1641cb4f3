// Package ledger records which messages were published, confirmed and delivered, so that a measurement cannot report what did not happen.
// A confirm for a message that was never published, a second confirm, a nack, or an unknown body is an error at once. In the end
// [Book.Audit] finds messages that were confirmed but never delivered.
//
// Start at [New]. Each publisher has one [Book]; each message body carries the book's ID and the message's number ([Head]).
package ledger
