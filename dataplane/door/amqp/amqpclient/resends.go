package amqpclient

import (
	"warren/dataplane/door"
)

// TakesResends reports whether a broker has announced the capability door.Resends, which means that it is a Warren.
func TakesResends(server door.Table) bool {
	capabilities, _ := server["capabilities"].(door.Table)
	return capabilities[door.Resends] == true
}
