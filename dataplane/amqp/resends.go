package amqp

// TakesResends reports whether a broker's properties have the capability Resends.
func TakesResends(server Table) bool {
	capabilities, _ := server["capabilities"].(Table)
	return capabilities[Resends] == true
}
