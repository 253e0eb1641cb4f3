package broker

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"warren/dataplane/broker/bridge"
	"warren/dataplane/broker/cluster/offline"
	"warren/dataplane/broker/cluster/removals"
	"warren/dataplane/broker/config"
	"warren/dataplane/broker/declare"
	"warren/dataplane/broker/host/machine"
	"warren/dataplane/broker/queues/flowlimits"
	"warren/dataplane/link"
	"warren/metadata/detector"
	"warren/metadata/raftstore"
	"warren/metadata/state"
)

// Config holds the settings with which a node is started.
type Config struct {
	*config.Config
	Node    string // full name, name@host
	DataDir string
	Cookie  []byte
	// Cookies, if not nil, returns the currently valid secrets, which replace Cookie; see link.Config.
	Cookies func() [][]byte
	Version string
	Log     *slog.Logger
	// RecoverCommand is the command that an operator runs to recover this node when other nodes are lost. "--lost NODE" is appended for
	// each of them.
	RecoverCommand string
	// Admin serves a connection of an operator's tool to the node; it returns when the connection is done.
	Admin func(*Node, net.Conn)
	// Answer answers a request that another node has sent with AskPeer.
	Answer func(ctx context.Context, n *Node, request []byte) ([]byte, error)
	// Adopt, if not nil, makes the job that carries out an adoption, the move of a virtual host from an old cluster. It must not block, nor
	// read the metadata.
	Adopt func(*Node, *state.Parameter) bridge.Job
	// Observe, if not nil, receives all changes of the metadata in order, including those that the node finds in its log when it starts. It
	// must not block, nor call the Node.
	Observe raftstore.Subscriber
	// Removed, if not nil, adds a purge or a deletion of messages to the history. It must not block.
	Removed func(removals.Entry)
	// CookieKnown says that the cookie is older than this start, so an existing cluster may have it and connect to this node.
	CookieKnown bool
	// Resumed says that the node is starting again by its own decision, which does not end its maintenance.
	Resumed bool
	// HoldClients keeps the listeners for clients closed until Node.AdmitClients.
	HoldClients bool
	// Machine is what the node runs on. Default: machine.Real.
	Machine machine.Machine
	// Features are the feature flags that the node announces as supported, sorted. The default is all flags. With fewer, the node simulates
	// an older version.
	Features []string
	// JournalFileSize bounds the files of messages, in bytes. If it is 0, it follows from the size of the disk.
	JournalFileSize int64
	// Flow has the windows, caps and batch sizes of queues. Only tests set it.
	Flow flowlimits.Limits
}

func (c Config) features() []string {
	if c.Features == nil {
		return state.SupportedFeatures()
	}
	return c.Features
}

func (c Config) machine() machine.Machine {
	return machine.OrReal(c.Machine)
}

// InternodeAddress is where other nodes reach this one.
func (c Config) InternodeAddress() string {
	if c.Internode.Address != "" {
		return c.Internode.Address
	}
	_, host, _ := strings.Cut(c.Node, "@")
	return net.JoinHostPort(host, strconv.Itoa(int(c.Internode.Listen.Port)))
}

func (c Config) raftPeers() []raftstore.Peer {
	var peers []raftstore.Peer
	for _, p := range c.Peers {
		peers = append(peers, raftstore.Peer{Name: p.Node, Addr: p.Address})
	}
	return peers
}

// initCluster returns the command that the first leader of a new cluster proposes.
func (c Config) initCluster() (*state.InitCluster, error) {
	var b [20]byte // four bytes of salt for the password, and then the cluster's ID
	if _, err := rand.Read(b[:]); err != nil {
		return nil, fmt.Errorf("generate a cluster ID: %w", err)
	}
	name := c.ClusterName
	if name == "" {
		name = c.Node
	}
	return &state.InitCluster{
		ID: hex.EncodeToString(b[4:]), Name: name, User: c.DefaultUser,
		PasswordHash: state.HashPasswordWith(c.Passwords.Hashing, [4]byte(b[:4]), string(c.DefaultPassword)), Features: c.features(),
		Default: initialData(c.Config),
	}, nil
}

// initialData returns the definitions with which a new cluster begins, or nil if they are the defaults.
func initialData(c *config.Config) *state.InitialData {
	usual := config.Default()
	p := c.DefaultPermissions
	switch {
	case c.LoadsDefinitions() || c.ImportsFirstData():
		return &state.InitialData{None: true}
	case c.DefaultVHost == usual.DefaultVHost && p == usual.DefaultPermissions && slices.Equal(c.DefaultUserTags, usual.DefaultUserTags):
		return nil
	}
	return &state.InitialData{
		Vhost: c.DefaultVHost, Tags: c.DefaultUserTags, Permission: state.Permission{Configure: p.Configure, Write: p.Write, Read: p.Read},
	}
}

// fastElection is Raft's timeout with warren.fast_failover. A silent leader is replaced within three such timeouts, which is before its
// silence counts as a failure.
const fastElection = 250 * time.Millisecond

// detectorTiming returns the configured timing of failure detection.
func (c Config) detectorTiming() detector.Timing {
	t := detector.DefaultTiming()
	t.Interval, t.Unreachable, t.Grant = c.Timing.HeartbeatInterval, c.Timing.UnreachableAfter, c.Timing.Lease
	t.Lease = c.Timing.Lease * 9 / 10 // A lease must end for its holder before it ends for its giver (metadata.md, never two masters).
	return t
}

// Offline returns the node's configuration for package offline. It fails if the files for TLS between nodes cannot be read.
func (c Config) Offline() (offline.Config, error) {
	links, err := c.links()
	return offline.Config{
		Node: c.Node, Address: c.InternodeAddress(), Files: c.machine().Files(), DataDir: c.DataDir, Links: links, Peers: c.Peers, Log: c.Log,
	}, err
}

// links is the configuration of the inter-node listener, with Hello left to the caller.
func (c Config) links() (out link.Config, err error) {
	m := c.machine()
	out = link.Config{
		Addr: c.Internode.Listen.Address(), Node: c.Node, Cookie: c.Cookie, Log: c.Log, Dial: m.Dial, Cookies: c.Cookies,
		Listen: func(network, addr string) (net.Listener, error) {
			return m.Listen(context.Background(), net.ListenConfig{}, network, addr)
		},
	}
	if t := c.Internode.TLS; t.On() {
		out.ServerTLS, out.ClientTLS, err = link.TLSFiles{CA: t.CACertFile, Cert: t.CertFile, Key: t.KeyFile}.Load()
	}
	return out, err
}

// DeclareNode returns the node's settings that declarations of queues depend on.
func (c Config) DeclareNode() declare.Node {
	return declare.Node{Name: c.Node, Locator: c.QueueMasterLocator, Types: typeSettings(c.QueueTypes)}
}

// typeSettings converts the configuration of queue types for package declare.
func typeSettings(types config.QueueTypes) declare.TypeSettings {
	usual, _ := state.ParseQueueType(types.Default)
	return declare.TypeSettings{
		Default: usual, Relaxed: types.Relaxed, GroupSize: types.GroupSize,
		RefuseQuorum: types.QuorumAsMirrored == "false",
	}
}
