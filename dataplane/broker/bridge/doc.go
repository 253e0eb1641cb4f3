// Package bridge moves messages between brokers, through AMQP connections at both ends: what shovels and federation have in common.
//
//	dial.go    connections to other brokers, and to this one
//	move.go    messages from a consumer to a publisher; package transfer decides
//	retry.go   what happens to a message that the destination refuses
//	jobs.go    what runs on this node: attempts, waits between them, and what operators see
package bridge
