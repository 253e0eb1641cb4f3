// Package launch defines the settings that the command line hands to the node that it starts. It stands between the two so that neither
// imports the other.
package launch

import (
	"context"
	"log/slog"

	"warren/ctl/server/logtail"
	"warren/dataplane/broker/config"
	"warren/dataplane/broker/host/machine"
	"warren/dataplane/broker/queues/flowlimits"
	"warren/metadata/state"
)

// Config is what a node is started with. All fields but ConfigFile, Cookies, Machine, Features, JournalFileSize, Flow, Observe
// and those that ask for something other than a start are set.
type Config struct {
	Node       string // full name
	DataDir    string // absolute; it exists if the cookie is in it, and is not locked yet
	ConfigFile string // absolute, or empty: none was named, and those in the usual places count
	// DataNotes tell of data that the start has found and does not use, and DataMisplaced of its own if they
	// are outside the container's volume. Both may be empty.
	DataNotes     []string
	DataMisplaced string
	// ConfigFiles are all files that were read, in that order.
	ConfigFiles []string
	Config      *config.Config
	Cookie      []byte
	CookieFile  string // absolute
	// CookieKnown: the cookie was not made for this start.
	CookieKnown bool
	// Cookies returns the secrets that count now, the cookie first; nil: Cookie alone.
	Cookies  func() [][]byte
	Log      *slog.Logger
	LogLevel *slog.LevelVar // of Log
	LogTail  *logtail.Tail  // the end of Log
	// OwnLogLevels are those of the outputs and categories that do not follow LogLevel.
	OwnLogLevels []*slog.LevelVar
	// LogFiles are where Log goes, too, and RotateLog begins new ones; nil: there are none.
	LogFiles  []string
	RotateLog func() error
	// LogFaults names those of LogFiles that take no lines now, with the cause. It is nil if RotateLog is.
	LogFaults func() []string
	CloseLog  func() error
	Version   string
	// ListedPlugins reads the lists of enabled plugins again; nil: there are none.
	ListedPlugins func() Plugins
	// NextStart reads the configuration and the cookie as a start would now, and changes nothing. The result has no
	// Cookie if that start would make one. nil: the configuration cannot be read again.
	NextStart func() (Config, error)
	// Machine is what the node runs on; nil: this computer.
	Machine machine.Machine
	// Features are the feature flags that the node says it supports; nil: all of this version.
	Features []string
	// JournalFileSize bounds the files of messages, in bytes; 0: it follows from the size of the disk.
	JournalFileSize int64
	// Flow has the windows, caps and batch sizes of queues. Only tests set it.
	Flow flowlimits.Limits
	// Observe is told of the changes of the metadata as the node applies them, and must not block. May be nil.
	Observe func(index uint64, changes []state.Change)
	// Recover asks for the recovery of a node instead of running it; nil: run it.
	Recover *Recovery
	// Check asks to read what a start would read, and no more.
	Check bool
}

// Recovery makes a node that does not run a cluster of its own; see package offline.
type Recovery struct {
	Lost   []string // the members that the operator named
	DryRun bool     // change nothing
	Gone   []string // the members that were given up; set by Run
	// Queues are those whose only copies were there, by virtual host and name; set by Run. They are deleted when the node starts.
	Queues [][2]string
	// Incomplete are those whose copy on this node was not synchronised, and Complete counts the others; set by Run.
	Incomplete [][2]string
	Complete   int
	// Down are those of Incomplete that wait for an operator to promote them; set by Run.
	Down [][2]string
	// BehindProxy: the operator says that proxies still listen at the addresses of the lost members.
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
