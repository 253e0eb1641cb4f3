package door

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"time"

	"warren/dataplane/base/info/traffic"
	"warren/metadata/base/clock"
)

// Config configures an [Acceptor], which accepts the connections of clients. A field that is zero gets its default.
type Config struct {
	MaxMessageSize   int64         // the largest body in octets; default 128 MiB
	ConsumerTimeout  time.Duration // an unacknowledged delivery closes its channel after this time; 0: never
	HandshakeTimeout time.Duration // the longest wait for admission, or for Admit; default 10 s
	TLSTimeout       time.Duration // from accept to the end of the TLS handshake; default 5 s
	CloseTimeout     time.Duration // the wait for a client to close, and for a backend's Close; default 5 s
	WindowMessages   int           // deliveries in flight per consumer; default 256
	WindowBytes      int64         // bytes of those deliveries' bodies; default 1 MiB
	MaxUnconfirmed   int           // unconfirmed publishes per channel; default 65536
	MaxConnections   int           // 0: no limit; negative: no connection is allowed
	MaxConsumers     int           // per channel; 0: no limit
	Prefetch         uint16        // the default prefetch of a consumer; 0: no limit
	GlobalPrefetch   bool          // Prefetch also bounds each channel as a whole
	MaxHandshakes    int           // connections that have not opened a vhost yet; default 1024
	EvictAfter       time.Duration // a client that is silent for this long before its login may be closed; default 1 s
	MaxDescriptor    int           // the highest file descriptor that a client may have; 0: no limit
	RefusalDelay     time.Duration // how long a connection stays open after a refused login; default 3 s
	Logger           *slog.Logger  // default slog.Default()
	Memory           MemoryPlan
	// Sockets counts the traffic of all connections. It may be nil if nobody reads the counts.
	Sockets *traffic.Sockets
	// Clock provides the time for message expiry and for the timestamps of messages and connections. The default is this machine's clock.
	Clock clock.Source
	// QueueTimeout, if not nil, returns the consumer timeout of the queue that a delivery's Token.Ref identifies. If ok is true, it
	// overrides ConsumerTimeout.
	QueueTimeout func(ref any) (timeout time.Duration, ok bool)
	// Admit is called when an authenticated client opens a vhost, and may block. Its Ticket says where the client is served. If Admit is
	// nil, all clients get the zero Ticket.
	Admit func(ctx context.Context, vhost string) (Ticket, error)
	// HostName, if not nil, returns the name to show for an IP address, or "". It is called after the login.
	HostName func(ctx context.Context, address string) string
	// CertUser returns the user that a client certificate identifies, after TLS has verified it. If it is nil, no certificate identifies a
	// user.
	CertUser func(*x509.Certificate) (string, error)
	// Stamp, if not nil, returns a published message's properties with the broker's additions, such as a timestamp.
	Stamp func(properties []byte, now clock.Real) []byte
	// AwaitAwake, if not nil, is called after each read from a client. After the node has stalled, it blocks until the node knows that the
	// cluster has not declared it down meanwhile. Otherwise the node could act on permissions that were revoked during the stall.
	AwaitAwake func(context.Context)
	// OnMissedHeartbeats, if not nil, is called for each client that is disconnected because it missed its heartbeats.
	OnMissedHeartbeats func(vhost, client string, silence time.Duration)
	// CheckCertificate, if not nil, repeats the checks of a TLS handshake at the login. protocol is ConnectionInfo.Protocol; it is needed
	// because WebSocket listeners have their own certificates.
	CheckCertificate func(s *tls.ConnectionState, protocol string) error
}

// orDefault gives a setting that is not positive its default.
func orDefault[T ~int | ~int64](setting *T, usual T) {
	if *setting <= 0 {
		*setting = usual
	}
}

func (c Config) withDefaults() Config {
	orDefault(&c.MaxMessageSize, 128<<20)
	orDefault(&c.HandshakeTimeout, 10*time.Second)
	orDefault(&c.TLSTimeout, 5*time.Second)
	orDefault(&c.CloseTimeout, 5*time.Second)
	orDefault(&c.WindowMessages, 256)
	orDefault(&c.WindowBytes, 1<<20)
	orDefault(&c.MaxUnconfirmed, 65536)
	orDefault(&c.MaxHandshakes, defaultHandshakes)
	orDefault(&c.EvictAfter, defaultEvictAfter)
	orDefault(&c.RefusalDelay, defaultRefusalDelay)
	c.Memory = c.Memory.withDefaults()
	if c.Clock == nil {
		c.Clock = clock.Standalone(time.Now)
	}
	if c.Sockets == nil {
		c.Sockets = &traffic.Sockets{}
	}
	if c.Logger == nil {
		c.Logger = slog.Default()
	}
	return c
}
