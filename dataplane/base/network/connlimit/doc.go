// Package connlimit limits the number of connections to a public listener, so that unauthenticated clients can neither use up a node's file
// descriptors nor keep others out with idle connections. The listeners of the messaging protocols have their own rules, because their
// clients may use most of the descriptors.
package connlimit
