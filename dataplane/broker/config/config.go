package config

import (
	"cmp"
	"crypto/tls"
	"log/slog"
	"time"

	"warren/dataplane/base/logs/logcategory"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// These limit the size of a configuration. It is written by hand, so anything larger is a mistake.
const (
	MaxText = 1 << 20 // bytes of a file
	MaxPeer = 64      // entries of a numbered list (listeners, peers)
)

// PauseMinority is the only way in which a cluster deals with a partition (metadata.md, "Never two masters"): the nodes without a majority
// stop serving clients.
const PauseMinority = "pause_minority"

// Config is a node's configuration. Default returns that of an empty file. All defaults are filled in, except where a comment says what the
// zero value means. A Config is not changed after Parse, and may be read by all goroutines.
type Config struct {
	Listeners []Listener // AMQP, in the order of their numbers; empty: serve no clients

	SSLListeners []Listener // AMQP over TLS, as Listeners
	Unserved     []Unserved // configured listeners that stay closed, since they could serve no client
	ClientTLS    ClientTLS
	// TLSHandshakeTimeout is the time for TLS's own handshake, before HandshakeTimeout begins.
	TLSHandshakeTimeout time.Duration
	AuthMechanisms      []string // PLAIN, AMQPLAIN, EXTERNAL; in the order in which they are offered
	CertLogin           CertLogin

	Heartbeat  time.Duration // offered to clients; 0: none
	FrameMax   uint32        // bytes, offered to clients; 0: the maximum, MaxFrame
	ChannelMax uint16        // offered to clients; 0: no limit but AMQP's, 65535

	Product          Product       // announced to clients
	HandshakeTimeout time.Duration // from a client's connection to its connection.open
	// InitialFrameMax bounds frames before FrameMax is agreed on, in bytes; 0: the AMQP server's default.
	InitialFrameMax uint32
	// ReverseDNS: connections are shown with the names of their hosts.
	ReverseDNS bool
	// ProxyProtocol is set if clients come through a load balancer that sends their addresses in a PROXY header.
	ProxyProtocol   bool
	ConnectionMax   int           // clients' connections to this node; 0: no limit; or NoConnections
	MaxMessageSize  int64         // bytes of a body
	ConsumerTimeout time.Duration // after which a delivery that is not acknowledged closes its channel; 0: never
	TCP             TCP
	// Prefetch is the limit of consumers until their client sends basic.qos; 0: no limit. With GlobalPrefetch it also applies to channels.
	Prefetch       uint16
	GlobalPrefetch bool

	// These fields are the user and virtual hosts that a new cluster begins with, unless it loads Definitions.
	DefaultUser        string
	DefaultPassword    Secret
	DefaultUserTags    []string // sorted
	DefaultPermissions Permissions
	DefaultVHost       string
	FurtherVHosts      []string // the default user gets the default permissions in these too
	// DefinitionsAddUser: the default user is added to definitions that have no user.
	DefinitionsAddUser bool
	// Definitions is a file of definitions, or a directory of them, that is imported at each start; empty: none.
	Definitions      string
	DefinitionsSkip  bool   // skip refused definitions; otherwise the node does not start
	DefinitionsNodes string // maps their node names to this cluster's; see ParseNodeMap
	// DefinitionsOnce is set if the definitions are not imported again until they change.
	DefinitionsOnce bool
	// DefinitionsAlways is set if the definitions' users and permissions are also imported at each start. By default, those are imported
	// only after a change.
	DefinitionsAlways bool
	DefinitionsServer DefinitionsServer
	VHostDefaults     VHostDefaults
	Stamps            Stamps
	// Auth says who checks passwords.
	Auth Auth
	// LoopbackUsers may only connect through the loopback interface. Sorted.
	LoopbackUsers []string
	// PrivateGuest lifts that rule for guest, who may then connect from private addresses with the password guest, and from
	// anywhere with another password.
	PrivateGuest bool
	// LoopbackPassword, unless it is empty, is a well-known password that is accepted only on the loopback interface. No key sets it.
	LoopbackPassword string
	Passwords        Passwords
	// RevocationLists are used by each group of TLS keys that has crl_check.
	RevocationLists RevocationLists
	Quotas          state.Quotas
	// NodeChannelMax bounds the channels of this node, and ChannelConsumerMax the consumers of a channel; 0: no limit.
	NodeChannelMax, ChannelConsumerMax int

	ClusterName string // empty: named after the first node
	// Peers are the other (and own) nodes of cluster_formation.classic_config, in the order of their numbers; empty: the node
	// starts a cluster of its own.
	Peers []Peer
	// JoinOnly is set if an empty node that is not among Peers only joins their cluster, and never forms one with them.
	JoinOnly bool
	// PartitionHandling is always PauseMinority; another value gives a Warning.
	PartitionHandling string

	Shovels []parameter.StaticShovel

	LogLevel slog.Level
	Log      Log
	// MessageOfTheDay is a file whose text is logged at the start; empty: none.
	MessageOfTheDay string

	// MemoryTotal overrides the machine's memory in relative limits, in bytes; 0: the amount that the system reports.
	MemoryTotal uint64
	MemoryLimit Limit // memory high watermark
	DiskFree    Limit // free disk space below which publishers are blocked

	QueueMasterLocator string // client-local, min-masters or random
	QueueTypes         QueueTypes
	Replication        Replication
	QuorumAsMirrored   bool // whether QueueTypes.QuorumAsMirrored is "true"
	SyncBatchSize      int  // messages in a synchronisation batch, unless a policy sets it

	SyncMaxThroughput uint64 // bytes per second that a queue's synchronisation sends, 0: no limit

	STOMP  STOMP
	AMQP10 AMQP10
	MQTT   MQTT
	// Plugins are the plugins among info.ProtocolPlugins that are enabled at the start. They come from the list of enabled plugins, not
	// from a key.
	Plugins []string

	Internode  Internode
	Management Management
	Prometheus Prometheus
	Timing     Timing
	// SnapshotAfter is the number of changes after which the metadata's log is cut to half that many, with the rest kept in a snapshot; 0:
	// the default of package raftstore.
	SnapshotAfter uint64
	// EventExchange is set if the node creates amq.rabbitmq.event, in EventVhost or, if that is empty, in DefaultVHost. It comes from the
	// list of enabled plugins, not from a key.
	EventExchange bool
	EventVhost    string
	// Witness: the node votes, and carries no queues and serves no clients (metadata.md, reads and writes).
	Witness bool
	// KeepMaintenance: a node that was drained stays in maintenance over a restart, until it is revived.
	KeepMaintenance bool
	// KeepDeleted is how long a deletion of a queue or virtual host that this node carries out can be undone. With 0, nothing is kept.
	// It is also how long this node keeps removed messages.
	KeepDeleted time.Duration
	// KeepRemovedBytes bounds the disk space of the removed messages that no operator has purged or deleted. With 0, this node keeps no
	// removed messages at all.
	KeepRemovedBytes uint64
	// Private is Sources.Private. pluginPorts are the ports that WithFreePorts has chosen for the plugins of a private node, each under the
	// plugin's usual port.
	Private     bool
	pluginPorts map[uint16]uint16
	// DebugListen is where net/http/pprof is served: a loopback address, or empty for nowhere.
	DebugListen string
}

// EventExchangeVhost is the virtual host of the event exchange.
func (c *Config) EventExchangeVhost() string { return cmp.Or(c.EventVhost, c.DefaultVHost) }

// Product is a name and a version; empty: the AMQP server's defaults.
type Product struct{ Name, Version string }

// Listener is an address to listen on. An empty Host means all interfaces.
type Listener struct {
	Host string
	Port uint16
	// AnyPort is set if the configuration gives the port 0, which asks for any free port. Port is 0 until WithFreePorts has chosen one.
	AnyPort bool
}

// On reports whether the listener is to be opened.
func (l Listener) On() bool { return l.Port != 0 || l.AnyPort }

// Secret is a password. It prints as "(hidden)".
type Secret string

// String implements fmt.Stringer.
func (Secret) String() string { return "(hidden)" }

// Permissions are the patterns of a user's permissions in a vhost.
type Permissions struct{ Configure, Write, Read string }

// TCP are options of clients' sockets.
type TCP struct {
	NoDelay, KeepAlive bool
	SendBuffer         int           // bytes, 0: the system's
	ReceiveBuffer      int           // bytes, 0: the system's
	Linger             bool          // whether close waits for LingerTime; otherwise the system goes on sending
	LingerTime         time.Duration // whole seconds
	Backlog            int           // connections that wait to be accepted, 0: the system's maximum
	TypeOfService      int           // of IP packets
	SendTimeout        time.Duration // how long a client may accept none of the sent data; 0: no limit
}

// Peer is a node of the cluster to form. Address is its inter-node address, host:port; where the file gives none it is
// the host part of the name and the default port.
type Peer struct {
	Node    string
	Address string
}

// Internode says where other nodes and operators' tools reach this node.
type Internode struct {
	Listen Listener
	// PortVariable is the environment variable from which the port of Listen comes, if any. A member of a cluster keeps its port instead.
	PortVariable string
	// SparePort is the port to take if another process has that of Listen; 0: none.
	SparePort uint16
	// Address is advertised to the other nodes, as host:port; empty: the host part of the node's name and the port of Listen.
	Address string
	// TLS, if set, wraps every connection between nodes, and of operators' tools, with mutual authentication.
	TLS TLS
	// Encryption says which links between nodes are encrypted with only the cookie as their secret: between_hosts (also if empty), always
	// or off.
	Encryption string
}

// TLS names PEM files: all three, or none for connections without TLS.
type TLS struct{ CACertFile, CertFile, KeyFile string }

// On tells whether the files are named.
func (t TLS) On() bool { return t != TLS{} }

// Timing holds the intervals of failure detection and recovery (metadata.md). Lease is how long a lease
// ([warren/metadata/detector.Detector]) lasts. MirrorReplacementDelay is how long a mirror may be down before another node gets a copy in
// its place. RecoveryWait is how long a queue that is down waits for a better copy before it continues from the one that is there.
type Timing struct {
	HeartbeatInterval      time.Duration
	Lease                  time.Duration
	UnreachableAfter       time.Duration
	MirrorReplacementDelay time.Duration
	RecoveryWait           time.Duration
	// FastFailover shortens the metadata's Raft elections. In a file, it also changes the defaults of HeartbeatInterval, Lease and
	// UnreachableAfter.
	FastFailover bool
}

// The defaults with FastFailover.
const (
	fastHeartbeat = 200 * time.Millisecond
	fastSilence   = time.Second
)

// Limit is an amount of memory or disk space. Exactly one of Absolute and Relative is not zero.
type Limit struct {
	Absolute uint64  // bytes
	Relative float64 // of the machine's memory
	Total    uint64  // see Config.MemoryTotal
}

// Warning is a remark on a file that was accepted.
type Warning struct {
	File string
	Line int
	Text string
}

// MaxFrame is the largest frame_max, in bytes. The limit protects the node's memory.
const MaxFrame = 64 << 20

// DefaultInternodePort is the port of the inter-node listener.
const DefaultInternodePort = 25672

// Default is the configuration of an empty file. The defaults are RabbitMQ's 3.13 where it has the key.
func Default() *Config {
	return &Config{
		Listeners:           []Listener{{Port: 5672}},
		Heartbeat:           60 * time.Second,
		FrameMax:            131072,
		ChannelMax:          2047,
		ClientTLS:           defaultTLS(),
		TLSHandshakeTimeout: 5 * time.Second,
		AuthMechanisms:      []string{"PLAIN", "AMQPLAIN"},
		CertLogin:           CertLogin{From: LoginDistinguishedName, SANType: SANDNS},
		HandshakeTimeout:    10 * time.Second,
		MaxMessageSize:      128 << 20,
		ConsumerTimeout:     30 * time.Minute,
		TCP:                 TCP{NoDelay: true, KeepAlive: true},
		DefaultUser:         "guest",
		DefaultPassword:     "guest",
		DefaultUserTags:     []string{"administrator"},
		DefaultPermissions:  Permissions{".*", ".*", ".*"},
		DefaultVHost:        "/",
		DefinitionsServer:   DefinitionsServer{TLS: defaultServiceTLS()},
		LoopbackUsers:       []string{"guest"},
		Auth:                defaultAuth(),
		Passwords:           defaultPasswords(),
		Quotas:              state.Quotas{Vhosts: state.NoQuota},
		PartitionHandling:   PauseMinority,
		LogLevel:            slog.LevelInfo,
		Log:                 defaultLog(),
		MemoryLimit:         Limit{Relative: 0.4},
		DiskFree:            Limit{Absolute: 50_000_000},
		QueueMasterLocator:  "client-local",
		SyncBatchSize:       4096,
		KeepDeleted:         day,
		KeepRemovedBytes:    10 << 30,
		Internode:           Internode{Listen: Listener{Host: "0.0.0.0", Port: DefaultInternodePort}},
		STOMP:               defaultSTOMP(),
		MQTT:                defaultMQTT(),
		Management:          defaultManagement(),
		Prometheus:          defaultPrometheus(),
		Timing: Timing{
			HeartbeatInterval:      500 * time.Millisecond,
			Lease:                  3 * time.Second,
			UnreachableAfter:       3 * time.Second,
			MirrorReplacementDelay: 60 * time.Second,
			RecoveryWait:           30 * time.Second,
		},
	}
}

// These are the authentication backends.
const (
	BackendInternal = "internal"
	BackendLDAP     = "ldap"
	BackendHTTP     = "http"
	BackendOAuth2   = "oauth2"

	backendCache = "cache" // stands for auth_cache.cached_backend, since answers are always cached
)

// Auth says who checks the passwords of users, and who says what they may do.
type Auth struct {
	HTTPTLS  ServiceTLS    // the TLS settings of the HTTP backend
	Backends []AuthBackend // the first that accepts a login counts
	CacheTTL time.Duration // how long the answers of external services are cached
	LDAP     LDAP
	HTTP     AuthHTTP
	OAuth2   OAuth2
	// OutageGrace is how long a connected client keeps its permissions while their service gives no answer.
	OutageGrace time.Duration
	// GuardKeyFiles: only administrators may name a node's certificates and keys in the URI of a shovel or upstream.
	GuardKeyFiles bool
}

// AuthBackend names the backend that checks a password (Authn), and the one that holds the user's permissions (Authz).
type AuthBackend struct{ Authn, Authz string }

// AuthHTTP is a service that says whether a password is right, and what a user may do.
type AuthHTTP struct {
	UserPath, VHostPath, ResourcePath, TopicPath string // URLs

	Post bool // instead of GET
	// Timeout bounds a request, and ConnectTimeout the wait for its connection.
	Timeout, ConnectTimeout time.Duration
}

func defaultAuth() Auth {
	return Auth{
		Backends: []AuthBackend{{BackendInternal, BackendInternal}}, CacheTTL: 15 * time.Second, LDAP: defaultLDAP(),
		HTTP: AuthHTTP{Timeout: 5 * time.Second, ConnectTimeout: 5 * time.Second}, OAuth2: defaultOAuth2(),
		HTTPTLS: defaultServiceTLS(), OutageGrace: 15 * time.Minute, GuardKeyFiles: true,
	}
}

// OAuth2 says which access tokens are accepted as passwords, and how they are read.
type OAuth2 struct {
	ResourceServer   string              // this cluster's name at the issuer
	VerifyAudience   bool                // tokens must be for ResourceServer
	ScopePrefix      string              // the prefix of the scopes that apply to this cluster
	AdditionalScopes string              // paths of further claims with scopes, with spaces in between
	ScopeAliases     map[string][]string // the scopes that each alias stands for
	UsernameClaims   []string            // the first that a token has names the user

	Issuer    string // URL; its keys are found by Discovery, a path below it, unless JWKS has their URL
	Discovery string
	JWKS      string
	TLS       ServiceTLS
	CAFile    string // replaces TLS.CACertFile if that is empty
	Endpoints OAuth2Endpoints
	// AdditionalIssuers are the values that a token's claim iss may have besides Issuer, with spaces in between, or AnyIssuer.
	AdditionalIssuers string

	SigningKeys map[string]string // files with public keys, by the keys' names
	DefaultKey  string            // the key for tokens that name none
	Algorithms  []string          // JWA names

	Others []OAuth2 // further resource servers; a token's audience says which one it is for
}

func defaultOAuth2() OAuth2 {
	return OAuth2{
		VerifyAudience: true, Discovery: ".well-known/openid-configuration", TLS: defaultServiceTLS(),
		Algorithms: []string{"RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "ES512", "EdDSA"},
	}
}

// Ports of the HTTP API and of the metrics.
const (
	DefaultManagementPort = 15672
	DefaultPrometheusPort = 15692
)

// HTTP says where a node serves an HTTP interface. The zero Listener is off.
type HTTP struct {
	TCP, SSL Listener
	TLS      ClientTLS // the settings of the SSL listener
	// Path is the prefix of all paths: empty, or such as /warren.
	Path string
}

// On reports whether there is a listener.
func (h HTTP) On() bool { return h.TCP.On() || h.SSL.On() }

// Management is the HTTP API.
type Management struct {
	HTTP
	MaxBody      int64         // bytes of a request
	Origins      []string      // the CORS origins whose scripts may use the API; * is any
	OriginMaxAge time.Duration // how long browsers may cache the CORS answer
	// OperatorPoliciesFixed: the API does not change operator policies.
	OperatorPoliciesFixed bool
	// MembersFixed: the API does not add or delete members of quorum queues.
	MembersFixed bool
	// TokensOnly: nobody logs in with a name and a password.
	TokensOnly bool
	// SessionTimeout is how long a user stays signed in to the console.
	SessionTimeout time.Duration
	SignOn         SignOn
	// Headers are added to every answer, by their names.
	Headers map[string]string
}

// Prometheus configures the endpoint for metrics.
type Prometheus struct {
	HTTP
	PerObject      bool // the usual path has a series for each queue, connection and channel
	Authentication bool // only users with the tag monitoring may read them
	// Unrequested: neither a key nor the plugin has asked for the metrics, so they are served on the loopback interface only.
	Unrequested bool
}

func defaultManagement() Management {
	return Management{
		HTTP: HTTP{TCP: Listener{Port: DefaultManagementPort}, TLS: defaultTLS()}, MaxBody: 20_000_000, OriginMaxAge: 30 * time.Minute,
		SessionTimeout: 8 * time.Hour, SignOn: SignOn{HidesPassword: true},
		Headers: map[string]string{
			"Content-Security-Policy": "default-src 'self'", "X-Content-Type-Options": "nosniff", "X-Frame-Options": "DENY",
		},
	}
}

func defaultPrometheus() Prometheus {
	return Prometheus{HTTP: HTTP{TCP: Listener{Port: DefaultPrometheusPort}, TLS: defaultTLS(), Path: "/metrics"}}
}

// Log says where a node's log goes and in which form.
type Log struct {
	Console     bool // to standard error, or to standard output
	ConsoleJSON bool // a JSON object a line instead of text

	// File is a name in Dir, or a path. A log file is written if File or Dir is set; the other then has a default.
	File, Dir string
	FileJSON  bool
	MaxSize   int64 // bytes of the file after which a new one is begun
	MaxFiles  int   // older files that are kept

	// FileLevel names the lowest level that goes to the file; empty: Config.LogLevel.
	FileLevel string
	Date      RotationDate
	Compress  bool // whether older files are compressed

	Categories [logcategory.Count]LogCategory
	Syslog     Syslog
}

// LogCategory overrides the log's settings for one category of lines.
type LogCategory struct {
	Level string // the level in all outputs; empty: each output's own
	File  string // as Log.File; the lines then go nowhere else
}

func defaultLog() Log {
	return Log{Console: true, MaxSize: 100 << 20, MaxFiles: 10, Syslog: defaultSyslog()}
}

// ClientTLS holds the TLS settings of listeners, from ssl_options or a similar group of keys.
type ClientTLS struct {
	TLS                     // CACertFile only matters with VerifyPeer
	Password         Secret // of the key file
	VerifyPeer       bool   // ask clients for a certificate, and check it
	FailIfNoPeerCert bool
	Depth            int      // the most intermediate certificates in a client's chain
	MinVersion       uint16   // a version constant of package crypto/tls
	MaxVersion       uint16   // likewise
	Ciphers          []uint16 // for TLS 1.2 and before; nil: those of Go

	// TrustStore is a directory of client certificates that need no authority; empty: there is none.
	TrustStore string
	// Revocation is the value of crl_check, and RevocationLists is set if it is not empty.
	Revocation      string
	RevocationLists RevocationLists
}

func defaultTLS() ClientTLS {
	return ClientTLS{Depth: 10, MinVersion: tls.VersionTLS12, MaxVersion: tls.VersionTLS13}
}

// These values say where in a certificate the user's name is.
const (
	LoginDistinguishedName = "distinguished_name"
	LoginCommonName        = "common_name"
	LoginAlternativeName   = "subject_alternative_name"
)

// Types of alternative names.
const (
	SANDNS   = "dns"
	SANIP    = "ip"
	SANEmail = "email"
	SANURI   = "uri"

	SANOtherName = "other_name"
)

// CertLogin says which name in a client's certificate is the user's name.
type CertLogin struct {
	From     string
	SANType  string
	SANIndex int // from 0
}

// WithCA returns the settings with a CA file, unless they have one.
func (s ServiceTLS) WithCA(file string) ServiceTLS {
	if s.CACertFile == "" {
		s.CACertFile = file
	}
	return s
}
