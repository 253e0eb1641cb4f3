// Package outbound is the node as an AMQP 0-9-1 client of a broker: for shovels, federation, adoption and the HTTP API. A
// client library would decode each message's properties and encode them again, which changes some and fails on others.
// Here they stay bytes.
package outbound
