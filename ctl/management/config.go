package management

import (
	"time"

	"warren/ctl/management/oauthlogin"
	"warren/dataplane/broker/config"
)

// Config holds the settings of the HTTP API.
type Config struct {
	config.Management
	Version         string        // the compatible RabbitMQ version, as announced to AMQP clients
	ProductVersion  string        // Warren's own version
	ClusterSize     int           // nodes that the configuration names; 0: none
	ConnectionMax   int           // limit of client connections to this node; 0: none
	ConsumerTimeout time.Duration // time within which a delivery must be acknowledged
	// Sealed, if not nil, reports whether the cluster is sealed for a switch to a standby site. The API then refuses changes.
	Sealed func() bool
	// Providers are the OAuth 2 providers at which users of the console can sign in.
	Providers []*oauthlogin.Provider
}
