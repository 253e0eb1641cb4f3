package raftstore

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
)

// repeatAfter is how long a repeated complaint is logged only at debug level. maxComplaints is how many complaints are remembered.
const (
	repeatAfter   = time.Minute
	maxComplaints = 256
)

// complaints are the lines that raft repeats several times a second while a peer is away or behind. Each maps to the key of the argument
// that names the peer, or to "" if there is none.
var complaints = map[string]string{
	"failed to heartbeat to":                                   "peer",
	"failed to appendEntries to":                               "peer",
	"failed to contact":                                        "server-id",
	"failed to make requestVote RPC":                           "target",
	"unable to get address for server, using fallback address": "id",
	"failed to get previous log":                               "",
	"Election timeout reached, restarting election":            "",
}

// sink passes hashicorp/raft's log lines to slog. Routine lines about votes and pipelines are logged at debug level, and those about
// snapshots at info level. A repeated complaint is logged above debug level only once a minute for each peer.
type sink struct {
	log *slog.Logger
	// over is set when the Store is closed, and suppresses all further lines. The connections of a closed transport log errors for a
	// moment, which could be mistaken for the reason why the node stopped.
	over *atomic.Bool
	now  func() time.Time

	mu   sync.Mutex
	told map[string]time.Time // when a complaint was logged last
}

// Accept implements hclog.SinkAdapter.
func (s *sink) Accept(_ string, level hclog.Level, msg string, args ...any) {
	if s.over.Load() {
		return
	}
	to := slog.LevelDebug
	switch {
	// a peer that has not joined yet logs that itself, if it matters
	case level >= hclog.Warn && strings.Contains(fmt.Sprint(args...), errClosedGate.Error()):
	case s.repeated(msg, args):
	case msg == "failed to make requestVote RPC": // usual while nodes start; a peer that is away gets a warning of its own
		to = slog.LevelInfo
	case level == hclog.Error:
		to = slog.LevelWarn
	case level == hclog.Warn, msg == "snapshot complete up to", msg == "Installed remote snapshot":
		to = slog.LevelInfo
	}
	s.log.Log(context.Background(), to, "raft: "+msg, args...)
}

// repeated reports whether a line is a complaint that was logged less than repeatAfter ago. For a complaint that was not, it records the
// present time.
func (s *sink) repeated(msg string, args []any) bool {
	key, ok := complaints[msg]
	if !ok {
		return false
	}
	what := msg
	for i := 0; i+1 < len(args); i += 2 {
		if key != "" && args[i] == key {
			what += fmt.Sprint(" ", args[i+1])
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.now()
	if last, ok := s.told[what]; ok && now.Sub(last) < repeatAfter {
		return true
	}
	if len(s.told) >= maxComplaints {
		clear(s.told)
	}
	s.told[what] = now
	return false
}

// newLogger returns a logger for hashicorp/raft that writes to log, until over is set.
func newLogger(log *slog.Logger, over *atomic.Bool) hclog.Logger {
	l := hclog.NewInterceptLogger(&hclog.LoggerOptions{Name: "raft", Level: hclog.Info, Output: io.Discard})
	l.RegisterSink(&sink{log: log, over: over, now: time.Now, told: make(map[string]time.Time)})
	return l
}
