// Package conformance compares Warren with RabbitMQ by scripts: what one client declares, publishes, gets and settles, and which
// policies an operator sets meanwhile.
//
// [Generate] makes a script from a seed, [Broker.Run] plays it and returns the answers, and [Shrink] cuts a script that shows a
// difference down to the steps that matter. Scripts in testdata keep RabbitMQ's answers, so that Warren is tested without it.
//
// With the build tag compare, conversations of careless MQTT and STOMP clients are generated and compared, too.
//
// A step is a line of words; steps.go lists them. A field value is its AMQP type tag, a colon and its text: I:5, S:abc, V:,
// A:[I:1,S:a], F:{k=I:1}.
package conformance
