// Package field encodes the values and tables of AMQP 0-9-1. Arguments and the headers of messages are stored in this encoding, whichever
// protocol they came from.
package field
