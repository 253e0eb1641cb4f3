package mqtt

import (
	"math"
	"time"

	"warren/metadata/base/retry"
)

// Forever is the expiry of a session that never expires, in seconds.
const Forever = math.MaxUint32

// Config holds a node's settings for MQTT. It implements [door.Protocol].
type Config struct {
	// Anonymous lets a client without a name and a password in as DefaultUser.
	Anonymous                    bool
	DefaultUser, DefaultPassword string
	CertLogin                    bool // a client without a user name may log in with its certificate
	IgnoreColons                 bool // do not read a user name as VHOST:USER
	VHost                        string
	Exchange                     string
	Sparkplug                    bool // the dot in a topic such as spBv1.0/a is no separator
	LoginTimeout                 time.Duration

	Prefetch         uint16 // unacknowledged deliveries with QoS 1 or 2 per client; at least 1
	SessionExpiry    uint32 // of a persistent session before MQTT 5; seconds, or Forever
	MaxSessionExpiry uint32 // the upper limit for clients of MQTT 5; seconds, or Forever
	MaxKeepAlive     uint16 // seconds, for clients of MQTT 5; 0: no limit
	Quorum           bool   // the queue of a persistent session is a quorum queue
	MailboxLimit     int    // QoS 0 messages that are buffered for a stalled client; 0: only maxMailbox applies
	RetainsNothing   bool   // store no retained messages; an empty one still deletes
	TopicAliases     uint16
	MaxConnect       int // the largest CONNECT, in bytes
	MaxPacket        int // the largest later packet, in bytes

	// Mapping looks up a key in a global parameter that maps ports or certificates to virtual hosts.
	Mapping func(parameter, key string) (vhost string, ok bool)
	// Stalls measures how long the cluster has waited for its disks, which extends LoginTimeout. It may be nil.
	Stalls *retry.StallTimer
}

// Subprotocols returns the names of MQTT in a WebSocket's handshake, in order of preference.
func Subprotocols() []string { return []string{"mqtt", "mqttv3.1"} }
