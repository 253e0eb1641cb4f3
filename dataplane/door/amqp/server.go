package amqp

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"net"
	"time"

	"warren/dataplane/base/info/traffic"
	"warren/dataplane/door"
	"warren/dataplane/door/amqp/codec"
	"warren/metadata/base/clock"
)

// Config configures a [Server] and its door, the part that all protocols share. A field that is zero gets its default.
type Config struct {
	FrameMax         uint32        // in octets; default 131072, at least 8192
	ChannelMax       uint16        // default 2047
	Heartbeat        time.Duration // whole seconds; default 60 s; negative: off
	MaxMessageSize   int64         // the largest body in octets; default 128 MiB
	ConsumerTimeout  time.Duration // an unacknowledged delivery closes its channel after this time; 0: never
	HandshakeTimeout time.Duration // from accept (or the end of the TLS handshake) to connection.open; default 10 s
	TLSTimeout       time.Duration // from accept to the end of the TLS handshake; default 5 s
	CloseTimeout     time.Duration // the wait for close-ok and for a backend's Close; default 5 s
	WindowMessages   int           // deliveries in flight per consumer; default 256
	WindowBytes      int64         // bytes of those deliveries' bodies; default 1 MiB
	MaxUnconfirmed   int           // unconfirmed publishes per channel; default 65536
	MaxConnections   int           // 0: no limit; negative: no connection is allowed
	MaxChannels      int           // over all connections, enforced by the backend; 0: no limit
	MaxConsumers     int           // per channel; 0: no limit
	Prefetch         uint16        // a consumer's prefetch until the client sends basic.qos; 0: no limit
	GlobalPrefetch   bool          // Prefetch also bounds each channel as a whole
	MaxHandshakes    int           // connections that have not opened a vhost yet; default 1024
	EvictAfter       time.Duration // a client that is silent for this long before its login may be closed; default 1 s
	MaxDescriptor    int           // the highest file descriptor that a client may have; 0: no limit
	RefusalDelay     time.Duration // how long a connection stays open after a refused login; default 3 s
	Mechanisms       []string      // in the order offered to clients; default PLAIN and AMQPLAIN
	Version          string        // Warren's version, shown in server-properties: platform
	Product          Product       // server-properties: product and version
	ClusterName      func() string // server-properties: cluster_name; may be nil
	Site             func() string // server-properties: door.SiteProperty, unless that equals the cluster's name; may be nil
	Capabilities     []string      // server-properties: capabilities that the backend adds, such as consumer_priorities
	Logger           *slog.Logger  // default slog.Default()
	Memory           door.MemoryPlan
	// Clock provides the time for message expiry and for the timestamps of messages and connections. The default is this machine's clock.
	Clock clock.Source
	// QueueTimeout, if not nil, returns the consumer timeout of the queue that a delivery's Token.Ref identifies. If ok is true, it
	// overrides ConsumerTimeout.
	QueueTimeout func(ref any) (timeout time.Duration, ok bool)
	// Admit is called when an authenticated client opens a vhost, and may block. The Ticket says whether an adoption passes the client
	// through to the old cluster. If Admit is nil, all clients are served here.
	Admit func(ctx context.Context, vhost string) (door.Ticket, error)
	// InitialFrameMax bounds frames before FrameMax is agreed on; at least 8192.
	InitialFrameMax uint32
	// Sockets, if not nil, counts the traffic of all connections.
	Sockets *traffic.Sockets
	// HostName, if not nil, returns the name to show for an IP address, or "". It is called after the login.
	HostName func(ctx context.Context, address string) string
	// CertUser returns the user that a verified client certificate identifies (mechanism EXTERNAL). If it is nil, no certificate identifies
	// a user.
	CertUser func(*x509.Certificate) (string, error)
	// TakeOver, if not nil, is offered each connection that begins with another protocol's header, with the bytes read so far. It returns
	// nil if it does not know that protocol either.
	TakeOver func(c *door.Client, read []byte) door.Conn
	// Stamp, if not nil, returns a published message's properties with the broker's additions, such as a timestamp.
	Stamp func(properties []byte, now clock.Real) []byte
	// AwaitAwake, if not nil, is called after each read from a client. It holds the input back after the node has stalled; see
	// door.Config.AwaitAwake.
	AwaitAwake func(context.Context)
	// OnMissedHeartbeats, if not nil, is called for each client that is disconnected because it missed its heartbeats.
	OnMissedHeartbeats func(vhost, client string, silence time.Duration)
	// CheckCertificate, if not nil, repeats the checks of a TLS handshake at the login; see door.Config.CheckCertificate.
	CheckCertificate func(s *tls.ConnectionState, protocol string) error
}

// Product is the broker's name and version as announced to clients. Several clients adapt to it: kombu (and so Celery) and SimpleAmqpClient
// ask for a channel-wide prefetch only of RabbitMQ from 3.3 on, NServiceBus refuses RabbitMQ before 3.10, and node-amqp chooses the default
// exchange by the product.
type Product struct{ Name, Version string }

// DefaultProduct returns the last RabbitMQ series with Warren's features, above all mirrored queues.
func DefaultProduct() Product { return Product{"RabbitMQ", "3.13.7"} }

func (c Config) withDefaults() Config {
	if c.Product.Name == "" {
		c.Product.Name = DefaultProduct().Name
	}
	if c.Product.Version == "" {
		c.Product.Version = DefaultProduct().Version
	}
	if c.FrameMax == 0 {
		c.FrameMax = codec.DefaultFrameMax
	}
	c.FrameMax = max(c.FrameMax, codec.InitialFrameMax)
	c.InitialFrameMax = max(c.InitialFrameMax, codec.InitialFrameMax)
	if c.ChannelMax == 0 {
		c.ChannelMax = 2047
	}
	if c.Heartbeat == 0 {
		c.Heartbeat = 60 * time.Second
	}
	if len(c.Mechanisms) == 0 {
		c.Mechanisms = []string{plain, amqPlain}
	}
	return c
}

// AcceptorConfig returns the part of the configuration that holds for all protocols.
func (c Config) AcceptorConfig() door.Config {
	return door.Config{
		MaxMessageSize: c.MaxMessageSize, Memory: c.Memory, ConsumerTimeout: c.ConsumerTimeout,
		HandshakeTimeout: c.HandshakeTimeout, TLSTimeout: c.TLSTimeout, CloseTimeout: c.CloseTimeout,
		WindowMessages: c.WindowMessages, WindowBytes: c.WindowBytes, MaxUnconfirmed: c.MaxUnconfirmed,
		MaxConnections: c.MaxConnections, MaxConsumers: c.MaxConsumers, Prefetch: c.Prefetch, GlobalPrefetch: c.GlobalPrefetch,
		MaxHandshakes: c.MaxHandshakes, EvictAfter: c.EvictAfter, MaxDescriptor: c.MaxDescriptor, RefusalDelay: c.RefusalDelay,
		Logger: c.Logger, Clock: c.Clock, QueueTimeout: c.QueueTimeout, Admit: c.Admit, HostName: c.HostName, CertUser: c.CertUser,
		CheckCertificate: c.CheckCertificate, AwaitAwake: c.AwaitAwake, OnMissedHeartbeats: c.OnMissedHeartbeats, Stamp: c.Stamp,
		Sockets: c.Sockets,
	}
}

// Server serves AMQP 0-9-1 at a door. Its methods may be called from any goroutine.
type Server struct {
	*door.Acceptor
	cfg Config // only its settings for AMQP 0-9-1 are used; the door has the others
}

// NewServer makes a server with a door of its own; Serve gives it listeners.
func NewServer(cfg Config, b door.Backend) *Server {
	return NewServerOn(door.New(cfg.AcceptorConfig(), b), cfg)
}

// NewServerOn makes a server that uses an existing door, which other protocols may share.
func NewServerOn(d *door.Acceptor, cfg Config) *Server {
	return &Server{Acceptor: d, cfg: cfg.withDefaults()}
}

// Product returns the name and version that are announced to clients.
func (s *Server) Product() Product { return s.cfg.Product }

// Attach implements door.Protocol.
func (s *Server) Attach(c *door.Client) door.Conn { return newConn(s, c) }

// Serve is Acceptor.Serve for AMQP 0-9-1.
func (s *Server) Serve(l net.Listener) error { return s.Acceptor.Serve(l, s) }

// ServeLocal serves a connection from within this process that acts for a user who is logged in already. Its client offers the
// mechanism EXTERNAL. Such connections are not listed, and are logged at the level debug only.
func (s *Server) ServeLocal(nc net.Conn, user door.User) { s.ServeConn(nc, s, &user) }

// SystemUser is the user name of the broker's own connections.
const SystemUser = "none"

// ServeSystem is ServeLocal for the broker itself, which may do everything: shovels, for example.
func (s *Server) ServeSystem(nc net.Conn) {
	s.ServeLocal(nc, door.User{Name: SystemUser, Impersonator: true, System: true})
}
