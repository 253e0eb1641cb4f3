// Package launch defines the settings that the command line hands to the node that it starts. It is a separate package so that neither of
// the two imports the other.
package launch

import (
	"context"
	"log/slog"

	"warren/ctl/server/logtail"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/config"
	"warren/dataplane/broker/host/machine"
	"warren/dataplane/broker/queues/flowlimits"
	"warren/metadata/state"
)

// Config is what a node is started with. The optional fields are ConfigFile, Cookies, Machine, Features, JournalFileSize, Flow, Observe,
// Recover and Check.
type Config struct {
	Node       string // full name
	DataDir    string // absolute and not locked yet; it exists if the cookie file is in it
	ConfigFile string // absolute; if empty, the files in the usual places are read
	// DataNotes describe data that the start has found but does not use. DataMisplaced is a warning that the node's own data are outside
	// the container's volume. Both may be empty.
	DataNotes     []string
	DataMisplaced string
	// ConfigFiles are all configuration files that were read, in that order.
	ConfigFiles []string
	Config      *config.Config
	Cookie      []byte
	CookieFile  string // absolute
	// CookieKnown means that the cookie existed before, and was not generated for this start.
	CookieKnown bool
	// CookieFromVariable means that RABBITMQ_ERLANG_COOKIE gives the cookie, so every start writes that one to CookieFile.
	CookieFromVariable bool
	// Cookies returns the secrets that the node currently accepts, its own cookie first. If it is nil, only Cookie counts.
	Cookies  func() [][]byte
	Log      *slog.Logger
	LogLevel *slog.LevelVar // the level of Log
	LogTail  *logtail.Tail  // the most recent lines of Log
	// OwnLogLevels are the levels of the outputs and categories that do not follow LogLevel.
	OwnLogLevels []*slog.LevelVar
	// LogFiles are the files to which Log also writes, and RotateLog rotates them. Both are nil if there are none.
	LogFiles  []string
	RotateLog func() error
	// LogFaults lists the LogFiles that cannot be written now, with the cause. It is nil if RotateLog is.
	LogFaults func() []string
	CloseLog  func() error
	Version   string
	// ListedPlugins reads the lists of enabled plugins again. It is nil if there are no such lists.
	ListedPlugins func() (Plugins, error)
	// NextStart reads the configuration and the cookie as a start would now, and changes nothing. The result has no Cookie if that start
	// would generate one. NextStart is nil if the configuration cannot be read again.
	NextStart func() (Config, error)
	// Opened, if not nil, is called when the node has opened its data directory and answers tools, and Ready when the node then serves. Both
	// are called again after stop_app and start_app.
	Opened func()
	Ready  func(Ready)
	// Machine is what the node runs on; nil: this computer.
	Machine machine.Machine
	// Features are the feature flags that the node says it supports; nil: all of this version.
	Features []string
	// JournalFileSize bounds the files of messages, in bytes; 0: it follows from the size of the disk.
	JournalFileSize int64
	// Flow has the windows, caps and batch sizes of queues. Only tests set it.
	Flow flowlimits.Limits
	// Observe, if it is not nil, is called with the changes of the metadata as the node applies them. It must not block.
	Observe func(index uint64, changes []state.Change)
	// Recover, if it is not nil, requests the recovery of the node instead of a start.
	Recover *Recovery
	// Check requests only a check of the files that a start would read.
	Check bool
}

// Ready describes a node that has begun to serve.
type Ready struct {
	Listeners      []info.Listener
	HasDefaultUser bool // the configuration's default user exists, and has the configured password
}

// Recovery is the request to make a stopped node a cluster of its own, and receives the result; see package offline.
type Recovery struct {
	Lost   []string // the members that the operator named
	DryRun bool     // change nothing
	Gone   []string // the members that were given up; set by Run
	// Queues are the queues whose only copies were on the members in Gone, by virtual host and name; set by Run. They are deleted when the
	// node starts.
	Queues [][2]string
	// Incomplete are the queues whose copy on this node was not synchronised, and Complete counts the other queues; set by Run.
	Incomplete [][2]string
	Complete   int
	// Down are those of Incomplete that wait for an operator to promote them; set by Run.
	Down [][2]string
	// BehindProxy means that, according to the operator, proxies still listen at the addresses of the lost members.
	BehindProxy bool
}

// Run runs a node until ctx ends, then stops it in good order and returns nil. An error says why the node could not start, or
// had to stop by itself.
type Run func(ctx context.Context, cfg Config) error

// Plugins is what the lists of enabled plugins turn on.
type Plugins struct {
	Protocols     []string // of info.ProtocolPlugins
	EventExchange bool
}
