// Package bridge moves messages between brokers, through AMQP connections at both ends: what shovels and federation have in common.
// Package transfer decides which message is published or acknowledged next.
package bridge
