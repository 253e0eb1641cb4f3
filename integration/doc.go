// Package integration holds the tests over real processes.
//
// A test here starts bin/warren as an operator would (package cluster does that), talks to it with a public AMQP
// client and with bin/rabbitmqctl, kills what the test's name says, and looks at what clients and operators would see.
// The clients and checks that it shares with the folders browser, compare and upgrade are in package harness.
package integration
