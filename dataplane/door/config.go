package door

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"time"

	"warren/metadata/base/clock"
)

// Config of a [Door]. The zero value of a field means its default.
type Config struct {
	MaxMessageSize   int64         // octets of a body; 134217728
	ConsumerTimeout  time.Duration // after which a delivery that is not acknowledged closes its channel; 0: never
	HandshakeTimeout time.Duration // for which a client waits for a place, or at the gate of an adoption; 10 s
	TLSTimeout       time.Duration // from accept to the end of TLS's handshake; 5 s
	CloseTimeout     time.Duration // wait for a client that is told to leave, and for a backend's Close; 5 s
	WindowMessages   int           // deliveries under way per consumer; 256
	WindowBytes      int64         // their bodies; 1 MiB
	MaxUnconfirmed   int           // publishes of a channel that wait for their confirm; 65536
	MaxConnections   int           // at once; 0: no limit; negative: none
	MaxConsumers     int           // of a channel; 0: no limit
	Prefetch         uint16        // of a client's consumers until it names one; 0: no limit
	GlobalPrefetch   bool          // Prefetch also bounds each channel as a whole
	MaxHandshakes    int           // connections that have not opened a vhost; 1024
	EvictAfter       time.Duration // after which a silent client that has not logged in yields to others; 1 s
	MaxDescriptor    int           // the highest file descriptor that a client may have; 0: no limit
	RefusalDelay     time.Duration // for which a connection is kept after its login was refused; 3 s
	Logger           *slog.Logger  // slog.Default()
	Memory           MemoryPlan
	// Clock times the lives of messages, and dates them and the connections; this machine's.
	Clock clock.Source
	// QueueTimeout, if not nil, is what replaces ConsumerTimeout for deliveries with a Token.Ref.
	QueueTimeout func(ref any) (timeout time.Duration, ok bool)
	// Admit is asked when a client that has logged in opens a vhost, and may make it wait. nil: all get the zero Ticket.
	Admit func(ctx context.Context, vhost string) (Ticket, error)
	// HostName, if not nil, returns the name by which an IP address is shown, or "". It is asked after the login.
	HostName func(ctx context.Context, address string) string
	// CertUser is the user that a client's certificate, which TLS has checked, stands for; nil: nobody.
	CertUser func(*x509.Certificate) (string, error)
	// Stamp, if not nil, returns the properties that a message has when it is published now.
	Stamp func(properties []byte, now clock.Real) []byte
	// AwaitAwake, if not nil, is called after each read from a client, and holds it while the node may not act on it.
	AwaitAwake func(context.Context)
	// Silent, if not nil, is told of each client that is given up for its missed heartbeats.
	Silent func(vhost, client string, silence time.Duration)
	// CheckCertificate, if not nil, repeats the checks of a TLS handshake at the login. protocol is
	// ConnectionInfo.Protocol: WebSockets have certificates of their own.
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
		c.Clock = clock.Lone(time.Now)
	}
	if c.Logger == nil {
		c.Logger = slog.Default()
	}
	return c
}
