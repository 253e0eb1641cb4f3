// Package places limits the connections of a listener that anybody can reach, so that strangers can neither use up a node's file
// descriptors nor keep others out by saying nothing. Package amqp has rules of its own for its clients, who may have most of the descriptors.
package places
