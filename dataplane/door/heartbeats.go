package door

import (
	"cmp"
	"fmt"
	"time"
)

// MissedHeartbeats is after how many of its intervals a silent client is taken for dead. RabbitMQ bears between two and three.
const MissedHeartbeats = 3

// SilenceRemedy is what to do about a client that has missed its heartbeats.
const SilenceRemedy = "if the client was busy with a long job, let it work in another thread than its connection's, or give it a longer heartbeat"

// longestClientName is how many characters of the name that a client gives itself are reported.
const longestClientName = 200

// NoteSilence reports that a client is given up because it has sent nothing, not even a heartbeat, for so long.
func (c *Client) NoteSilence(silence time.Duration) {
	given, _ := c.Info.ClientProperties["connection_name"].(string)
	name := fmt.Sprintf("%.*s", longestClientName, cmp.Or(given, c.Info.Name()))
	c.Log.Warn("client has missed its heartbeats; closing its connection", "client", name, "user", c.Info.User.Name, "vhost", c.Info.VHost,
		"silence", silence, "remedy", SilenceRemedy)
	if report := c.door.cfg.Silent; report != nil {
		report(c.Info.VHost, name, silence)
	}
}
