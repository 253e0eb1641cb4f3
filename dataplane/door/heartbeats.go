package door

import (
	"cmp"
	"fmt"
	"time"
)

// MissedHeartbeats is the number of heartbeat intervals after which a silent client counts as dead. RabbitMQ tolerates between two and
// three.
const MissedHeartbeats = 3

// MissedHeartbeatsRemedy is the advice that operators get about a client that has missed its heartbeats.
const MissedHeartbeatsRemedy = "if the client was busy with a long job, let it work in another thread than its connection's, or give it a longer heartbeat"

// longestClientName limits how many characters of a client's self-chosen name are reported.
const longestClientName = 200

// ReportMissedHeartbeats logs and reports that a client is disconnected because it has sent nothing, not even a heartbeat, for the given time.
func (c *Client) ReportMissedHeartbeats(silence time.Duration) {
	given, _ := c.Info.ClientProperties["connection_name"].(string)
	name := fmt.Sprintf("%.*s", longestClientName, cmp.Or(given, c.Info.Name()))
	c.Log.Warn("client has missed its heartbeats; closing its connection", "client", name, "user", c.Info.User.Name, "vhost", c.Info.VHost,
		"silence", silence, "remedy", MissedHeartbeatsRemedy)
	if report := c.door.cfg.OnMissedHeartbeats; report != nil {
		report(c.Info.VHost, name, silence)
	}
}
