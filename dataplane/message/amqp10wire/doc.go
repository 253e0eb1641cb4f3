// Package amqp10wire is the encoding of AMQP 1.0: its values (part 1 of the standard), frames and performatives (part 2), and the sections
// of a message (part 3). It does no I/O, and checks every length and count that it reads.
package amqp10wire
