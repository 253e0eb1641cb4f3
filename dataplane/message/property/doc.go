// Package property reads and edits the properties of a stored message, which are those of AMQP 0-9-1. They are stored as the bytes that the
// publisher sent. [Scan] finds the few that the broker needs for every message, [Decode] decodes all, and [Edit] changes some. The package
// also defines the headers that the broker itself writes, such as those of a [DeadLetter].
package property
