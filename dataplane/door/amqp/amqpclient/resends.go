package amqpclient

import (
	"warren/dataplane/door"
)

// SupportsResends reports whether a broker has announced the capability door.ResendsProperty, which means that it is a Warren.
func SupportsResends(server door.Table) bool {
	capabilities, _ := server["capabilities"].(door.Table)
	return capabilities[door.ResendsProperty] == true
}
