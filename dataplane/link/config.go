package link

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"time"

	"warren/dataplane/link/fair"
)

// Proto is the first byte of a connection: the protocol that it carries.
type Proto byte

// The protocols of a Warren node. A caller may register others with [Transport.Handle].
const (
	ProtoRaft  Proto = 'R'
	ProtoPeer  Proto = 'L' // the link between two nodes; only this package serves it
	ProtoAdmin Proto = 'A'
	// ProtoLifeline is an idle connection whose closing proves that a process has ended (dataplane/link/exitwatch).
	ProtoLifeline Proto = 'V'
	// ProtoMembers is for nodes that have no link yet. It carries one request about membership, and its answer.
	ProtoMembers Proto = 'M'
	// protoEncryptedPeer is ProtoPeer inside the TLS that the handshake adds.
	protoEncryptedPeer Proto = 'E'
	// protoTunnel is a connection that this node relays to another node (tunnel.go).
	protoTunnel Proto = 'T'
)

// FrameKind names what a frame on a peer link carries. Kinds below FirstUserKind belong to this package.
type FrameKind uint8

// FirstUserKind is the lowest FrameKind that a caller may use.
const FirstUserKind FrameKind = 16

// Protocol versions of the peer link that this build speaks (design/upgrades.md).
const (
	MinProtocol = 2
	MaxProtocol = 2
)

// HandshakeTimeout bounds each step of a new connection: connecting, proving the cookie (including TLS), and exchanging hellos. It is fixed
// because no round trip is measured yet. The longest step takes three round trips.
const HandshakeTimeout = 5 * time.Second

// MinCookie is the minimum length of a cookie, the cluster's shared secret, in bytes. An empty cookie would let everybody in.
const MinCookie = 8

// Hello is what a node says of itself in the handshake of a peer link (design/upgrades.md).
type Hello struct {
	Cluster     string // cluster id; empty if the node is in no cluster yet, which matches any
	Node        string // node name
	Incarnation uint64
	Min, Max    int // protocol versions; both 0: MinProtocol and MaxProtocol
	Features    []string
	Addr        string // host:port of its inter-node listener, where it can be dialled now; may be empty
}

// Peer is a node that should be connected.
type Peer struct {
	Node string
	Addr string // host:port of its inter-node listener
}

// PeerID names one established peer link: a node, its incarnation, and the connection. It is comparable. Session
// numbers the established links of one Transport, ascending from 1; it is 0 in an id that was made by hand.
type PeerID struct {
	Node        string
	Incarnation uint64
	Session     uint64
}

// Watcher is notified when peer links go up and down. The calls for one peer, including those of frame handlers, are serialised: LinkUp,
// then frames, then LinkDown before the next LinkUp. They run on the link's own goroutines, so they must not block, and must not call
// Transport.Close.
type Watcher interface {
	// LinkUp reports that frames can be sent on the link from now on.
	LinkUp(PeerID)
	// LinkDown reports that no further frame of this link will arrive. Frames that were not sent yet are lost.
	LinkDown(PeerID, Cause)
	// LinkRoom reports that a flow which was full may add room bytes. It is called from the writer's goroutine, between LinkUp and
	// LinkDown, and is not ordered with frames.
	LinkRoom(id PeerID, f Flow, room int)
}

// Flow names an ordered stream of frames on a link. The link's bandwidth is shared equally by Flow.Queue, which is a queue's id, or 0 for
// traffic that belongs to no queue.
type Flow = fair.Flow

// Dialer opens a connection, as a net.Dialer's DialContext does.
type Dialer func(ctx context.Context, network, addr string) (net.Conn, error)

// tcp is the Dialer of this machine.
var tcp Dialer = new(net.Dialer).DialContext

// Config describes a Transport. Zero values of limits and times mean the defaults named.
type Config struct {
	// Addr is where to listen, host:port. Ignored if Listener is set.
	Addr string
	// Listener, if set, is used instead of a new one; the Transport closes it.
	Listener net.Listener
	// Listen opens the listener at Addr. Default: net.Listen.
	Listen func(network, addr string) (net.Listener, error)
	// Dial connects to other nodes. Default: that of a net.Dialer.
	Dial Dialer
	// Node is this node's name. It cannot change.
	Node string
	// Cookie is the cluster's secret, at least MinCookie bytes.
	Cookie []byte
	// Cookies is called in every handshake, and returns the secrets that are valid now: at least one, with the preferred one first.
	// Default: Cookie.
	Cookies func() [][]byte
	// Hello is called in every handshake. The Node of its result is overwritten with Config.Node. Call ReconnectAll when the result
	// changes.
	Hello func() Hello
	// OnLinkRequest, if not nil, is called for each node that has proved the cookie and asks for a link, even if the link is refused. It must not
	// block.
	OnLinkRequest func(Hello)
	// RequiredFeature, if not empty, is a feature flag without which a node is too old for a link. See Transport.IsPeerTooOld.
	RequiredFeature string
	// NoDetours turns relaying off: this node's links are direct or missing, and it relays none for other nodes.
	NoDetours bool
	// OnReroute, if not nil, is called when a link changes its route. via lists the relaying nodes, and is "" for the direct route. It must
	// not block.
	OnReroute func(node, via string)
	// OnRoundTrip, if not nil, is told of each round trip that was measured. It must not block.
	OnRoundTrip func(node string, took time.Duration)
	// ServerTLS and ClientTLS, both or none, wrap every connection of every protocol. For mutual authentication set
	// ClientAuth and ClientCAs in the first, Certificates and RootCAs in the second.
	ServerTLS, ClientTLS *tls.Config
	// Keepalive is the time after which a silent link sends a keepalive. Default 1 s.
	Keepalive time.Duration
	// Timeout is the time after which a link that receives nothing is closed. Default 10 s.
	Timeout time.Duration
	// MaxFrame is the largest body of a frame in bytes, in both directions. The default of 640 MiB fits the largest message with its
	// overhead.
	MaxFrame int
	// MaxCalls limits the own calls that wait for an answer, per peer, and the calls of peers that wait for a
	// goroutine, per method. Default 4096.
	MaxCalls int
	// MaxHandlers limits the goroutines that run calls of peers, per method. Default 256.
	MaxHandlers int
	// RetryMin and RetryMax bound the pause between two attempts to connect. Default 20 ms and 1 s.
	RetryMin, RetryMax time.Duration
	// Log, default slog.Default.
	Log *slog.Logger
}

// withDefaults checks the required fields, and returns the configuration with defaults in place of zero values.
func (c Config) withDefaults() (Config, error) {
	if c.Node == "" {
		return c, fmt.Errorf("link: no node name in the configuration")
	}
	if len(c.Cookie) < MinCookie {
		return c, fmt.Errorf("link: the cookie has %d bytes, at least %d are needed", len(c.Cookie), MinCookie)
	}
	if c.Hello == nil {
		return c, fmt.Errorf("link: no Hello in the configuration")
	}
	if (c.ServerTLS == nil) != (c.ClientTLS == nil) {
		return c, fmt.Errorf("link: ServerTLS and ClientTLS must be set together")
	}
	if c.Listen == nil {
		c.Listen = net.Listen
	}
	if c.Dial == nil {
		c.Dial = tcp
	}
	if c.Cookies == nil {
		c.Cookies = func() [][]byte { return [][]byte{c.Cookie} }
	}
	defaultTo(&c.Keepalive, time.Second)
	defaultTo(&c.Timeout, 10*time.Second)
	defaultTo(&c.MaxFrame, 640<<20)
	defaultTo(&c.MaxCalls, 4096)
	defaultTo(&c.MaxHandlers, 256)
	defaultTo(&c.RetryMin, 20*time.Millisecond)
	defaultTo(&c.RetryMax, time.Second)
	if c.Log == nil {
		c.Log = slog.Default()
	}
	return c, nil
}

// defaultTo sets a limit or a time to its default unless it is positive.
func defaultTo[T int | time.Duration](v *T, def T) {
	if *v <= 0 {
		*v = def
	}
}
