package management

import (
	"time"

	"warren/ctl/management/oauthlogin"
	"warren/dataplane/broker/config"
)

// Config is what the API is started with.
type Config struct {
	config.Management
	Version         string        // of RabbitMQ that the node is compatible with, as AMQP clients are told
	ProductVersion  string        // Warren's
	ClusterSize     int           // nodes that the configuration names; 0: none
	ConnectionMax   int           // of clients to this node; 0: no limit
	ConsumerTimeout time.Duration // that deliveries must be acknowledged in
	// Sealed, if not nil, reports whether the cluster has a seal.
	Sealed func() bool
	// Providers are where users of the console can sign in.
	Providers []*oauthlogin.Provider
}
