package amqp

// Resends is the client property of shovels, links and movers, and the capability of brokers that heed it. Such a client keeps a message that
// is refused, and publishes it again on the same channel. So a refusal makes no dead letter, and the queues that took the message the first
// time do not get it again.
const Resends = "warren.resends"

// Resends reports whether the client has the property Resends.
func (c *ConnectionInfo) Resends() bool { return c.ClientProperties[Resends] == true }

// TakesResends reports whether a broker's properties have the capability Resends.
func TakesResends(server Table) bool {
	capabilities, _ := server["capabilities"].(Table)
	return capabilities[Resends] == true
}
