// Package firehose publishes the broker's own messages: the firehose, which copies publishes and deliveries to amq.rabbitmq.trace, and
// events, which go to amq.rabbitmq.event. Their routing keys and headers are RabbitMQ's.
//
// Both are for observers, so they never slow clients down: what exceeds the Publisher's buffer is dropped, and the log counts it.
// Start at [Publisher].
package firehose
