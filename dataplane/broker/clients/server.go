package clients

import (
	"context"
	"crypto/x509"
	"errors"
	"log/slog"
	"math"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"warren/dataplane/broker/auth/accounts"
	"warren/dataplane/broker/auth/clienttls"
	"warren/dataplane/broker/clients/mqttsession"
	"warren/dataplane/broker/clients/session"
	"warren/dataplane/broker/config"
	"warren/dataplane/door"
	"warren/dataplane/door/amqp"
	"warren/dataplane/message/property"
	"warren/dataplane/queue/protocol"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// Node is what a Server needs of its node. No method waits.
type Node interface {
	// View reads the metadata.
	View(func(*state.State))
	// ClosedReason says why the node serves no clients at present, "" if it does.
	ClosedReason() string
	// Alarm says why publishers are blocked, in RabbitMQ's words; "" if they are not.
	Alarm() string
	// Event reports an event to the operators who watch the node. fields alternates between names and values.
	Event(name string, fields func() []any)
}

// Config configures a Server. Every field is required unless its comment allows nil.
type Config struct {
	Self      protocol.NodeID
	Log       *slog.Logger
	AMQP      amqp.Config
	Listeners *Listeners
	Sessions  *session.Service
	Devices   *mqttsession.Service
	Cluster   *Cluster
	Node      Node
	// Accounts authenticates the clients.
	Accounts *accounts.Checker
	// LoopbackUsers may only connect from this machine.
	LoopbackUsers []string
	// PrivateGuest lifts that rule for guest, who may then connect from private addresses with the password guest, and from anywhere with
	// another password.
	PrivateGuest bool
	// LoopbackPassword, unless it is empty, is a well-known password that is accepted only on the loopback interface.
	LoopbackPassword string
	// ExemptJobs, if not nil, is asked during an alarm whether this node's own shovels and federation links may go on publishing; see
	// door.Acceptor.BlockAllButJobs.
	ExemptJobs func() bool
	// BlockedVHosts, if not nil, returns the virtual hosts whose publishers are blocked, each with the reason.
	BlockedVHosts func() map[string]string
	// Sealed, if not nil, reports whether the cluster is sealed, which means that it admits no clients.
	Sealed func() bool
	// Go runs a function on a goroutine that the owner waits for.
	Go func(func())
	// Fail is called when a listener has failed. It ends the node's incarnation.
	Fail func(error)
	// StallTimer measures how long the cluster has waited for its disks. It may be nil.
	Stalls *retry.StallTimer
}

// closeTimeout is how long clients have to acknowledge the closing of their connections.
const closeTimeout = 10 * time.Second

// Server serves a node's clients during one incarnation. All methods may be called from any goroutine.
type Server struct {
	ctx  context.Context
	cfg  Config
	open connections
	// consumerCheckPending is set while a check of all consumers' permissions is scheduled but has not begun.
	consumerCheckPending atomic.Bool
	revocations          revocations

	// changing is a lock that is held while serving is started, stopped or suspended, which may take until the clients have closed. Readers
	// take only mu.
	changing chan struct{}

	mu      sync.Mutex // guards the fields below; a writer must also hold changing
	started bool
	serving *serving // nil: no clients are served at present
}

// serving is the AMQP server, with the door that all protocols share, while clients are served.
type serving struct {
	amqp      *amqp.Server
	listeners []net.Listener
	suspended atomic.Bool // an operator has closed the listeners
	closing   atomic.Bool // no new clients are admitted, but slow ones are still closing
	accepting sync.WaitGroup

	ports atomic.Pointer[[]Port] // the ports of STOMP and MQTT
}

// New makes a server. It serves no clients before Start, and admits no new ones once ctx has ended.
func New(ctx context.Context, cfg Config) *Server {
	if s := cfg.Listeners.cfg.Stamps; s.Time.On || s.Node.On {
		stamps := property.Stamps{Time: s.Time.On, OverwriteTime: s.Time.Overwrite, OverwriteNode: s.Node.Overwrite}
		if s.Node.On {
			stamps.Node = cfg.Self.Name
		}
		cfg.AMQP.Stamp = stamps.Apply
	}
	s := &Server{ctx: ctx, cfg: cfg, changing: make(chan struct{}, 1)}
	s.cfg.AMQP.TakeOver = s.amqp10Config().TakeOver // AMQP 1.0 shares the ports of AMQP 0-9-1
	return s
}

// change acquires s.changing, and returns the function that releases it.
func (s *Server) change() (done func()) {
	s.changing <- struct{}{}
	return func() { <-s.changing }
}

func (s *Server) set(started bool, v *serving) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.started, s.serving = started, v
}

// Start makes the server accept clients whenever Node.ClosedReason allows it.
func (s *Server) Start() {
	done := s.change()
	s.set(true, s.serving)
	done()
	s.Update()
}

// Started says whether Start was called, and Stop was not.
func (s *Server) Started() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.started
}

// Serving says whether clients are served at present. That ends when the closing of their connections begins.
func (s *Server) Serving() bool {
	v := s.currentServing()
	return v != nil && !v.closing.Load()
}

func (s *Server) currentServing() *serving {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.serving
}

// Dial opens a connection for a user, whose password it checks; see amqp.Server.ServeLocal. Errors: ErrNotServing; an *door.Error if the
// password is wrong.
func (s *Server) Dial(ctx context.Context, user, password string) (net.Conn, error) {
	if !s.Serving() {
		return nil, ErrNotServing
	}
	if password == "" {
		return nil, door.Errorf(door.AccessRefused, "the URI names user '%s' without a password; "+
			"add the password, or leave the user out, as in amqp://", user)
	}
	account := s.cfg.Accounts.LogIn(ctx, user, password)
	if account == nil {
		return nil, door.Errorf(door.AccessRefused, "user '%s' is not known or the password is wrong", user)
	}
	return s.DialAs(account.User())
}

// DialAs is Dial for a user who has logged in already.
func (s *Server) DialAs(user door.User) (net.Conn, error) {
	v := s.currentServing()
	if v == nil {
		return nil, ErrNotServing
	}
	near, far := net.Pipe()
	v.amqp.ServeLocal(far, user)
	return near, nil
}

// DialSystem is Dial for the broker itself.
func (s *Server) DialSystem() (net.Conn, error) {
	v := s.currentServing()
	if v == nil {
		return nil, ErrNotServing
	}
	near, far := net.Pipe()
	v.amqp.ServeSystem(far)
	return near, nil
}

// ErrNotServing: the node serves no clients at present.
var ErrNotServing = errors.New("the node serves no clients at present")

// Update is Reconcile, but does not wait.
func (s *Server) Update() { s.cfg.Go(s.Reconcile) }

// Reconcile brings the server in line with the current Node.ClosedReason and Node.Alarm: it opens or closes the listeners, and blocks or unblocks
// publishers. If the node no longer serves clients, their connections are closed by the time Reconcile returns.
func (s *Server) Reconcile() {
	defer s.change()()
	why := s.cfg.Node.ClosedReason()
	switch {
	case !s.started || s.ctx.Err() != nil:
	case why != "" && s.serving != nil:
		s.cfg.Log.Warn("closing client connections", "reason", why)
		s.close(why)
	case why == "" && s.serving == nil:
		if err := s.startServing(); err != nil {
			s.cfg.Fail(err)
			return
		}
	}
	if s.serving != nil {
		s.block(s.serving)
	}
}

// block blocks or unblocks publishers according to the current alarms and quotas.
func (s *Server) block(v *serving) {
	if s.cfg.BlockedVHosts != nil {
		v.amqp.BlockVHosts(s.cfg.BlockedVHosts())
	}
	switch alarm := s.cfg.Node.Alarm(); {
	case alarm == "":
		v.amqp.Unblock()
	case s.cfg.ExemptJobs != nil && s.cfg.ExemptJobs():
		v.amqp.BlockAllButJobs(alarm)
	default:
		v.amqp.Block(alarm)
	}
}

// startServing makes the protocol server and opens all ports. Its caller holds s.changing, as do the callers of close and
// openAMQPListeners.
func (s *Server) startServing() error {
	s.mu.Lock()
	v := &serving{amqp: amqp.NewServer(s.cfg.AMQP, backend{s})}
	s.mu.Unlock()
	v.ports.Store(new([]Port))
	s.block(v) // before the first client
	if err := s.openAMQPListeners(v); err != nil {
		return err
	}
	_ = s.setPorts(v, s.cfg.Listeners.Ports()) // it logs what it cannot open, and Ports reports it
	s.set(s.started, v)
	return nil
}

// openAMQPListeners opens the listeners.
func (s *Server) openAMQPListeners(v *serving) (err error) {
	if v.listeners, err = s.cfg.Listeners.open(); err != nil {
		return err
	}
	for _, ln := range v.listeners {
		v.accepting.Go(func() {
			if err := v.amqp.Serve(ln); !errors.Is(err, door.ErrClosed) && !v.suspended.Load() {
				s.cfg.Fail(err)
			}
		})
		s.cfg.Log.Info("serving AMQP clients", "address", ln.Addr().String())
	}
	return nil
}

// close closes the listeners and all connections, with text as the reason, and waits up to closeTimeout for the clients.
func (s *Server) close(text string) {
	if s.serving == nil {
		return
	}
	s.serving.closing.Store(true)
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	if err := s.serving.amqp.Shutdown(ctx, text); err != nil {
		s.cfg.Log.Warn("some clients did not close in time", "error", err)
	}
	s.serving.accepting.Wait()
	s.set(s.started, nil)
}

// Stop closes the listeners and all connections, the latter with reply code 320 and the text.
func (s *Server) Stop(text string) {
	defer s.change()()
	s.set(false, s.serving)
	s.close(text)
}

// Suspend closes the listeners for an operator; clients that are connected stay. A node that serves no clients has no listeners, and
// forgets that they were suspended.
func (s *Server) Suspend() {
	defer s.change()()
	if s.serving == nil || s.serving.suspended.Swap(true) {
		return
	}
	for _, ln := range s.serving.listeners {
		_ = ln.Close() // nothing is accepted any more either way
	}
	_ = s.setPorts(s.serving, nil) // it opens nothing
	s.serving.accepting.Wait()
	s.cfg.Log.Warn("client listeners suspended by an operator")
}

// Resume reopens suspended listeners. The error names an address that cannot be opened. The listeners then stay suspended, unless that
// address is a port of STOMP or MQTT.
func (s *Server) Resume() error {
	defer s.change()()
	if s.serving == nil {
		return nil
	}
	if s.serving.suspended.Swap(false) {
		if err := s.openAMQPListeners(s.serving); err != nil {
			s.serving.suspended.Store(true)
			return err
		}
	}
	return s.setPorts(s.serving, s.cfg.Listeners.Ports())
}

// Connections are the clients' connections, those that have not opened a virtual host yet included.
func (s *Server) Connections() []door.ConnectionInfo {
	if v := s.currentServing(); v != nil {
		return v.amqp.Connections()
	}
	return nil
}

// AMQPConfig derives the AMQP server's configuration from the node's.
func AMQPConfig(cfg *config.Config) amqp.Config {
	c := amqp.Config{
		FrameMax: cfg.FrameMax, ChannelMax: cfg.ChannelMax, Heartbeat: cfg.Heartbeat, Product: amqp.Product(cfg.Product),
		ConsumerTimeout: cfg.ConsumerTimeout, HandshakeTimeout: cfg.HandshakeTimeout, MaxMessageSize: cfg.MaxMessageSize,
		MaxConnections: cfg.ConnectionMax, MaxChannels: cfg.NodeChannelMax, MaxConsumers: cfg.ChannelConsumerMax, MaxDescriptor: int(Descriptors()),
		TLSTimeout: cfg.TLSHandshakeTimeout, Mechanisms: cfg.AuthMechanisms,
		Prefetch: cfg.Prefetch, GlobalPrefetch: cfg.GlobalPrefetch, InitialFrameMax: cfg.InitialFrameMax,
		CertUser:     func(cert *x509.Certificate) (string, error) { return clienttls.User(cert, cfg.CertLogin) },
		Capabilities: []string{"consumer_priorities", "direct_reply_to", door.ResendsProperty},
	}
	if cfg.ReverseDNS {
		c.HostName = hostName
	}
	// In the node's configuration, 0 turns heartbeats off and lifts the limits below. The AMQP server would take a Heartbeat of 0 for its
	// default.
	if c.Heartbeat == 0 {
		c.Heartbeat = -1
	}
	if c.FrameMax == 0 {
		c.FrameMax = config.MaxFrame
	}
	if c.ChannelMax == 0 {
		c.ChannelMax = math.MaxUint16
	}
	return c
}

const reservedDescriptors = 128

// Descriptors is how many of the file descriptors that this process may have (ulimit -n) clients can use up. The rest is kept for
// messages on disk, for other nodes and for operators' tools: a node that cannot open a file has to stop.
func Descriptors() uint64 {
	var files syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files); err != nil {
		return math.MaxInt32
	}
	return DescriptorsOf(files.Cur)
}

// DescriptorsOf is Descriptors for a given ulimit -n. It keeps back a quarter of the limit and at least reservedDescriptors, but never more
// than half.
func DescriptorsOf(limit uint64) uint64 {
	return min(limit-min(max(limit/4, reservedDescriptors), limit/2), math.MaxInt32)
}
