package mqtt

import (
	"math"
	"time"

	"warren/metadata/base/retry"
)

// Forever is the expiry of a session that never expires, in seconds.
const Forever = math.MaxUint32

// Config is how a node serves MQTT. It is a [door.Protocol].
type Config struct {
	// Anonymous lets a client without a name and a password in as DefaultUser.
	Anonymous                    bool
	DefaultUser, DefaultPassword string
	CertLogin                    bool // a client with a certificate and without a name is who that names
	IgnoreColons                 bool // a user's name never begins with a virtual host
	VHost                        string
	Exchange                     string
	Sparkplug                    bool // the dot in a topic such as spBv1.0/a is no separator
	LoginTimeout                 time.Duration

	Prefetch         uint16 // messages with QoS 1 or 2 that a client may leave unanswered; at least 1
	SessionExpiry    uint32 // of a persistent session before MQTT 5; seconds, or Forever
	MaxSessionExpiry uint32 // the most that a client of MQTT 5 gets; seconds, or Forever
	MaxKeepAlive     uint16 // seconds, for clients of MQTT 5; 0: no limit
	Quorum           bool   // the queue of a persistent session is a quorum queue
	MailboxLimit     int    // messages with QoS 0 that wait for a client that does not read; 0: only the hard limit holds
	RetainsNothing   bool   // a message with the retain flag is only passed on, unless it deletes
	TopicAliases     uint16
	MaxConnect       int // bytes of a CONNECT
	MaxPacket        int // bytes of any later packet

	// Mapping looks a key up in a global parameter whose value maps texts to virtual hosts.
	Mapping func(parameter, key string) (vhost string, ok bool)
	// Stalls is the time for which the cluster has waited for its disks. It may be nil.
	Stalls *retry.Stalls
}

// Subprotocols are the names of MQTT in a WebSocket's handshake, the best first.
func Subprotocols() []string { return []string{"mqtt", "mqttv3.1"} }
