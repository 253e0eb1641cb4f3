// Package property reads and edits the properties of a stored message, which are those of AMQP 0-9-1. They stay the
// bytes that the publisher sent: [Scan] finds the few that matter on the way, [Decode] decodes all, and [Edit] changes
// some. The headers that the broker itself writes, such as those of a [DeadLetter], are defined here, too.
package property
