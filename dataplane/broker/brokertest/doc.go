// Package brokertest simulates a cluster within one test process, for the tests of the broker's parts.
//
// Metadata applies every command at once, with the state machine that real nodes run. Queues runs the real queue process of each queue, on
// messages in memory; a test decides when they become durable.
package brokertest
