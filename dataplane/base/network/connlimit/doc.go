// Package connlimit limits the number of connections to a public listener, so that strangers can neither use up a node's file descriptors nor
// keep others out with idle connections. Package amqp has rules of its own for its clients, who may have most of the descriptors.
package connlimit
