package amqp

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// Config of a [Server]. The zero value of a field means its default.
type Config struct {
	FrameMax         uint32        // octets; 131072, at least 8192
	ChannelMax       uint16        // 2047
	Heartbeat        time.Duration // whole seconds; 60 s; negative: off
	MaxMessageSize   int64         // octets of a body; 134217728
	UnfinishedBytes  int64         // of bodies that have not come whole, over all connections; 134217728; see SetUnfinished
	ConsumerTimeout  time.Duration // after which a delivery that is not acknowledged closes its channel; 0: never
	HandshakeTimeout time.Duration // from accept (or the end of TLS's handshake) to connection.open; 10 s
	TLSTimeout       time.Duration // from accept to the end of TLS's handshake; 5 s
	CloseTimeout     time.Duration // wait for close-ok and for a backend's Close; 5 s
	WindowMessages   int           // deliveries under way per consumer; 256
	WindowBytes      int64         // their bodies; 1 MiB
	MaxUnconfirmed   int           // publishes of a channel that wait for their confirm; 65536
	MaxConnections   int           // at once; 0: no limit
	MaxChannels      int           // of all connections together, which the backend counts; 0: no limit
	MaxConsumers     int           // of a channel; 0: no limit
	Prefetch         uint16        // of a client's consumers until it sends basic.qos; 0: no limit
	GlobalPrefetch   bool          // Prefetch also bounds each channel as a whole
	MaxHandshakes    int           // connections that have not opened a vhost; 1024
	Patience         time.Duration // after which a silent client that has not logged in yields to others where places are short; 1 s
	MaxDescriptor    int           // the highest file descriptor that a client may have; 0: no limit
	RefusalDelay     time.Duration // for which a connection is kept after its login was refused; 3 s
	Mechanisms       []string      // in the order in which clients are told; PLAIN and AMQPLAIN
	Version          string        // of Warren; server-properties: platform
	Product          Product       // server-properties: product and version
	ClusterName      func() string // server-properties: cluster_name; may be nil
	Capabilities     []string      // server-properties: capabilities that the backend adds, such as consumer_priorities
	Logger           *slog.Logger  // slog.Default()
	// Now is the time from which messages live as long as their expiration says, in Unix milliseconds; this machine's clock.
	Now func() int64
	// QueueTimeout, if not nil, is what replaces ConsumerTimeout for deliveries with a Token.Ref.
	QueueTimeout func(ref any) (timeout time.Duration, ok bool)
	// Admit is asked when a client that has logged in opens a vhost, and may make it wait. nil: all get the zero Ticket.
	Admit func(ctx context.Context, vhost string) (Ticket, error)
	// InitialFrameMax bounds frames before FrameMax is agreed on; at least 8192.
	InitialFrameMax uint32
	// HostName, if not nil, returns the name by which an IP address is shown, or "". It is asked after the login.
	HostName func(ctx context.Context, address string) string
	// CertUser is the user that a client's certificate, which TLS has checked, stands for (mechanism EXTERNAL); nil: nobody.
	CertUser func(*x509.Certificate) (string, error)
}

// Product is what clients are told that they talk to. Several choose by it what they do: kombu (and so Celery) and SimpleAmqpClient ask
// for a channel-wide prefetch only of RabbitMQ from 3.3 on, NServiceBus refuses RabbitMQ before 3.10, node-amqp knows the default exchange
// by the product.
type Product struct{ Name, Version string }

// DefaultProduct is the last series of RabbitMQ that has what Warren has, mirrored queues above all.
func DefaultProduct() Product { return Product{"RabbitMQ", "3.13.7"} }

func (c Config) withDefaults() Config {
	if c.Product.Name == "" {
		c.Product.Name = DefaultProduct().Name
	}
	if c.Product.Version == "" {
		c.Product.Version = DefaultProduct().Version
	}
	if c.FrameMax == 0 {
		c.FrameMax = defaultFrameMax
	}
	c.FrameMax = max(c.FrameMax, initialFrameMax)
	c.InitialFrameMax = max(c.InitialFrameMax, initialFrameMax)
	if c.ChannelMax == 0 {
		c.ChannelMax = 2047
	}
	if c.Heartbeat == 0 {
		c.Heartbeat = 60 * time.Second
	}
	if c.MaxMessageSize <= 0 {
		c.MaxMessageSize = 134217728
	}
	if c.HandshakeTimeout <= 0 {
		c.HandshakeTimeout = 10 * time.Second
	}
	if c.TLSTimeout <= 0 {
		c.TLSTimeout = 5 * time.Second
	}
	if len(c.Mechanisms) == 0 {
		c.Mechanisms = []string{plain, amqPlain}
	}
	if c.Now == nil {
		c.Now = func() int64 { return time.Now().UnixMilli() }
	}
	if c.CloseTimeout <= 0 {
		c.CloseTimeout = 5 * time.Second
	}
	if c.WindowMessages <= 0 {
		c.WindowMessages = 256
	}
	if c.WindowBytes <= 0 {
		c.WindowBytes = 1 << 20
	}
	if c.UnfinishedBytes <= 0 {
		c.UnfinishedBytes = defaultUnfinished
	}
	if c.MaxHandshakes <= 0 {
		c.MaxHandshakes = defaultHandshakes
	}
	if c.Patience <= 0 {
		c.Patience = defaultPatience
	}
	if c.RefusalDelay <= 0 {
		c.RefusalDelay = defaultRefusalDelay
	}
	if c.MaxUnconfirmed <= 0 {
		c.MaxUnconfirmed = 65536
	}
	if c.Logger == nil {
		c.Logger = slog.Default()
	}
	return c
}

// ErrServerClosed is what Serve returns after Shutdown.
var ErrServerClosed = errors.New("amqp: the server is closed")

// Server accepts AMQP 0-9-1 connections and serves a Backend over them. Its methods may be called from any goroutine.
type Server struct {
	cfg     Config
	backend Backend
	bufs    sync.Pool
	nextID  atomic.Uint64
	alarm   atomic.Pointer[alarm]
	wg      sync.WaitGroup // connections and watchDeliveries
	over    chan struct{}  // closed by Shutdown
	lobby   lobby
	bodies  bodies
	ended   atomic.Uint64 // connections

	crowdedOut atomic.Int64 // connections, since it was logged
	crowdedLog atomic.Int64 // when, ns since 1970

	mu        sync.Mutex
	closed    bool
	watching  bool
	listeners map[net.Listener]struct{}
	conns     map[*conn]struct{}
}

// alarm is why publishers are blocked.
type alarm struct {
	reason string
	over   chan struct{}
}

// NewServer makes a server; Serve gives it listeners.
func NewServer(cfg Config, b Backend) *Server {
	cfg = cfg.withDefaults()
	return &Server{
		cfg: cfg, backend: b,
		bufs:      sync.Pool{New: func() any { b := make([]byte, 0, writeSize+directSize); return &b }},
		over:      make(chan struct{}),
		lobby:     newLobby(),
		bodies:    newBodies(cfg.UnfinishedBytes, cfg.MaxMessageSize),
		listeners: make(map[net.Listener]struct{}),
		conns:     make(map[*conn]struct{}),
	}
}

// Serve accepts connections from l, which may also be a TLS listener, until Shutdown (ErrServerClosed) or until l fails for
// good. It closes l. Several Serves may run at once.
func (s *Server) Serve(l net.Listener) error {
	defer func() { _ = l.Close() }() // nothing is written through a listener
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		return ErrServerClosed
	}
	s.listeners[l] = struct{}{}
	if (s.cfg.ConsumerTimeout > 0 || s.cfg.QueueTimeout != nil) && !s.watching {
		s.watching = true
		s.wg.Go(func() { s.watchDeliveries(s.over) })
	}
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		delete(s.listeners, l)
		s.mu.Unlock()
	}()
	const maxPause = time.Second
	pause := 5 * time.Millisecond
	for {
		nc, err := l.Accept()
		if err == nil {
			pause = 5 * time.Millisecond
			s.start(nc, nil)
			continue
		}
		if s.isClosed() {
			return ErrServerClosed
		}
		if errors.Is(err, net.ErrClosed) {
			return fmt.Errorf("accept AMQP connections on %s: %w", l.Addr(), err)
		}
		// Such as too many open files: it passes when connections close.
		s.cfg.Logger.Warn("cannot accept a connection", "address", l.Addr().String(), "error", err)
		time.Sleep(pause)
		pause = min(2*pause, maxPause)
	}
}

func (s *Server) isClosed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.closed
}

// ServeLocal serves a connection from within this process that acts for a user who is logged in already. Its client offers the
// mechanism EXTERNAL. Such connections are not listed, and are logged at the level debug only.
func (s *Server) ServeLocal(nc net.Conn, user User) { s.start(nc, &user) }

// SystemUser is the name of the broker itself where users are named.
const SystemUser = "none"

// ServeSystem is ServeLocal for the broker itself, which may do everything: shovels, for example.
func (s *Server) ServeSystem(nc net.Conn) {
	s.start(nc, &User{Name: SystemUser, Impersonator: true, System: true})
}

// start serves nc on a goroutine of its own as soon as there is a place for it. local is the user of ServeLocal, or nil.
func (s *Server) start(nc net.Conn, local *User) {
	c := newConn(s, nc, s.nextID.Add(1))
	c.local = local
	if err := s.admit(c); err != nil {
		_ = nc.Close() // nothing was said yet
		if !errors.Is(err, ErrServerClosed) {
			s.cfg.Logger.Warn("connection refused", "remote", nc.RemoteAddr().String(), "reason", err)
		}
		return
	}
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		_ = nc.Close() // nothing was said yet
		return
	}
	s.lobby.enter(c)
	s.conns[c] = struct{}{}
	s.wg.Add(1)
	s.mu.Unlock()
	go func() {
		defer s.wg.Done()
		c.serve()
		s.mu.Lock()
		delete(s.conns, c)
		s.mu.Unlock()
		if !c.crowdedOut.Load() { // else its descriptor was passed on already
			s.ended.Add(1)
		}
		s.lobby.leave(c)
		s.bodies.drop(c)
	}()
}

// Shutdown stops accepting, closes every connection with 320 CONNECTION_FORCED and the text, and waits until all are gone
// and their sessions closed. When ctx ends, connections that are still there are cut off, and ctx's error is returned.
func (s *Server) Shutdown(ctx context.Context, text string) error {
	s.mu.Lock()
	if !s.closed {
		s.closed = true
		close(s.over)
	}
	for l := range s.listeners {
		_ = l.Close() // Serve returns
	}
	conns := s.snapshot()
	s.mu.Unlock()
	for _, c := range conns {
		c.fail(Errorf(ConnectionForced, "%s", text))
	}
	done := make(chan struct{})
	go func() {
		s.wg.Wait()
		close(done)
	}()
	select {
	case <-done:
		return nil
	case <-ctx.Done():
	}
	for _, c := range conns {
		c.cut()
	}
	<-done
	return fmt.Errorf("close AMQP connections: %w", ctx.Err())
}

func (s *Server) snapshot() []*conn {
	conns := make([]*conn, 0, len(s.conns))
	for c := range s.conns {
		conns = append(conns, c)
	}
	return conns
}

// Block stops taking publishes: a connection that publishes is not read any more, and is told so (connection.blocked with
// the reason) if it can take it. Unblock ends that. Connections that only consume go on.
func (s *Server) Block(reason string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	over := make(chan struct{})
	if old := s.alarm.Load(); old != nil {
		over = old.over
	}
	s.alarm.Store(&alarm{reason: reason, over: over})
}

// Unblock ends what Block began; without Block it does nothing.
func (s *Server) Unblock() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if old := s.alarm.Swap(nil); old != nil {
		close(old.over)
	}
}

// SetUnfinished changes Config.UnfinishedBytes.
func (s *Server) SetUnfinished(bytes int64) { s.bodies.setLimit(bytes) }

// Connections describes the connections that have opened a vhost, in no order.
func (s *Server) Connections() []ConnectionInfo {
	s.mu.Lock()
	defer s.mu.Unlock()
	infos := make([]ConnectionInfo, 0, len(s.conns))
	for c := range s.conns {
		if c.open.Load() {
			infos = append(infos, c.info)
		}
	}
	return infos
}

// CloseConnection closes one connection with 320 CONNECTION_FORCED and the text; false if there is none with the id.
func (s *Server) CloseConnection(id uint64, text string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		if c.info.ID == id {
			c.fail(Errorf(ConnectionForced, "%s", text))
			return true
		}
	}
	return false
}
