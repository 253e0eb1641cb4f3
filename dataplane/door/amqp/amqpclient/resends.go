package amqpclient

import (
	"warren/dataplane/door"
)

// SupportsResends reports whether a broker has announced the capability door.ResendsProperty, which only Warren does. Such a broker lets a
// job publish a refused message again without duplicates in the queues that had accepted it. Callers also use the capability to tell Warren
// from RabbitMQ.
func SupportsResends(server door.Table) bool {
	capabilities, _ := server["capabilities"].(door.Table)
	return capabilities[door.ResendsProperty] == true
}
