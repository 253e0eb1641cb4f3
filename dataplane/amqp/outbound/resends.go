package outbound

import (
	"warren/dataplane/door"
)

// TakesResends reports whether a broker's properties have the capability Resends.
func TakesResends(server door.Table) bool {
	capabilities, _ := server["capabilities"].(door.Table)
	return capabilities[door.Resends] == true
}
