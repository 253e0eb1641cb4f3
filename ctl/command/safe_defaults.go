package command

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"warren/dataplane/broker/config"
)

// logSafeDefaults names each default that is stricter than RabbitMQ's, and the line of the configuration that
// restores RabbitMQ's behaviour. Both a start and check-config log these notes.
func logSafeDefaults(log *slog.Logger, c *config.Config) {
	for _, note := range safeDefaults(c) {
		log.Info(note)
	}
}

func safeDefaults(c *config.Config) (notes []string) {
	if c.Prometheus.Unrequested {
		notes = append(notes, fmt.Sprintf("the metrics are served on %s only, because neither %s nor a prometheus key asks for them; "+
			"to open the port to other hosts, set prometheus.tcp.ip = 0.0.0.0", c.Prometheus.TCP.Address(), metricsPlugin))
	}
	const admitGuest = "to allow the login from anywhere, set loopback_users.guest = false"
	switch {
	case c.PrivateGuest:
		notes = append(notes, "the user guest with the password guest can log in from private addresses only; "+admitGuest)
	case c.DefaultUser != "guest" && slices.Contains(c.LoopbackUsers, "guest"):
		notes = append(notes, "if the cluster has a user guest, that user can log in via localhost only; "+admitGuest)
	}
	// otherwise guest can log in only from the node's host, where the browser uses localhost
	if c.PrivateGuest && len(c.Management.Origins) == 0 {
		notes = append(notes, "without TLS, browsers cannot log in to the console as guest under a public domain name; "+
			"to trust a name, set management.cors.allow_origins.1 = http://NAME:PORT")
	}
	for _, p := range c.Ports(c.Plugins) {
		if logins := loginsDeniedToPages(c, p); len(logins) > 0 {
			notes = append(notes, fmt.Sprintf("web pages of other sites cannot log in %s over WebSockets; "+
				"to trust a site, set %s.allow_origins.1 = https://SITE", strings.Join(logins, " or "), p.Group()))
		}
	}
	if c.LoadsDefinitions() && !c.DefinitionsOnce && !c.DefinitionsAlways {
		notes = append(notes, "the users and permissions of load_definitions are imported again only after they have changed in the file; "+
			"to import them at every start, set definitions.skip_if_unchanged = false")
	}
	return slices.Compact(notes) // a protocol may have a port with TLS and one without
}

// loginsDeniedToPages returns the ways to log in that a port denies to the pages of other sites, because it lists no origins.
func loginsDeniedToPages(c *config.Config, p config.Port) (logins []string) {
	serving := c.ServingAt(p)
	if !p.Web || len(serving.Web.Origins) > 0 {
		return nil
	}
	for _, user := range c.LoopbackUsers {
		logins = append(logins, "as "+user)
	}
	if serving.CertLogin {
		logins = append(logins, "by certificate")
	}
	if serving.Web.HTTPLogin {
		logins = append(logins, "by HTTP authentication")
	}
	return logins
}
