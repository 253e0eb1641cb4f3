package gm

import (
	"errors"
	"fmt"
)

// Defaults of Config, in bytes.
const (
	DefaultWindow        = 4 << 20
	DefaultControlWindow = 64 << 20
	DefaultFragment      = 128 << 10 // R11
	DefaultMaxMessage    = 600 << 20 // the largest body that clients may publish, and what goes with it
	DefaultMaxFrame      = 1 << 20
	// MessageOverhead is what a message counts in every window besides its payload, so that empty messages are limited too.
	MessageOverhead = 64
)

// Config is what a member must know before its first view. Zero values mean the defaults.
type Config struct {
	// Self is this member, exactly as the views name it, JoinIndex included.
	Self Member
	// Window limits two things in bytes, each by itself: the own bulk that is not yet known received by all (I7), and
	// the bulk that this member lets its predecessor send before it was forwarded and persisted here (R10).
	Window int
	// ControlWindow limits the own Control and Barrier messages that are not yet known received by all.
	ControlWindow int
	// KeepAside limits the frames of views that this member has not installed yet (R5). Past it they are dropped and
	// their link is reset. Default: what may be under way, which is Window and one message, and 1 MiB.
	KeepAside int
	// Fragment is the size above which a payload travels in pieces of at most that size (R11).
	Fragment int
	// MaxMessage limits one payload, here and as a fragmented frame may announce it.
	MaxMessage int
	// MaxFrame limits one frame. It must leave room for Fragment and the members' names.
	MaxFrame int
	// BatchMessages and BatchBytes limit the messages that share one frame, and their payloads. The defaults, 1024 and
	// 64 KiB, are also the largest values.
	BatchMessages, BatchBytes int
	// WaitingFrames limits the frames that wait behind messages without credit. Past it the link is reset. They are few,
	// since each stems from a Start or a round of tokens. Default 256.
	WaitingFrames int
	// Views is how many views a predecessor may lag behind before its frames cannot be read any more. Default 256.
	Views int
	// Watcher, if not nil, is told of the limits that are reached.
	Watcher LimitWatcher
}

// LimitWatcher lets a test see which limits its histories reach.
type LimitWatcher interface {
	// Reached is called with the name of a field of Config whenever that limit holds something back or cuts something.
	Reached(name string)
}

// hit returns reached, and tells the Watcher the name of the limit if reached is true.
func (c *Config) hit(name string, reached bool) bool {
	if reached && c.Watcher != nil {
		c.Watcher.Reached(name)
	}
	return reached
}

func (c Config) withDefaults() Config {
	def := func(v *int, d int) {
		if *v <= 0 {
			*v = d
		}
	}
	def(&c.Window, DefaultWindow)
	def(&c.ControlWindow, DefaultControlWindow)
	def(&c.Fragment, DefaultFragment)
	def(&c.MaxMessage, DefaultMaxMessage)
	def(&c.KeepAside, c.Window+c.MaxMessage+(1<<20))
	def(&c.MaxFrame, max(DefaultMaxFrame, 2*c.Fragment))
	def(&c.BatchMessages, maxBatch)
	def(&c.BatchBytes, batchBytes)
	def(&c.WaitingFrames, 256)
	def(&c.Views, 256)
	c.BatchMessages, c.BatchBytes = min(c.BatchMessages, maxBatch), min(c.BatchBytes, batchBytes, c.Fragment)
	return c
}

// Errors of Broadcast.
var (
	// ErrWindowFull: try again after the output WindowOpen. Bulk gets it while the own unstable bulk fills Config.Window or
	// while the link to the successor is not started (I7); other classes only past Config.ControlWindow.
	ErrWindowFull = errors.New("gm: window full")
	// ErrExpelled: this member is not in the newest view and never will be again.
	ErrExpelled = errors.New("gm: expelled from the group")
	// ErrNotJoined: this member has no view yet, or is fresh: it waits for its first Start (R9). The output Joined ends it.
	ErrNotJoined = errors.New("gm: not joined yet")
	// ErrTooLarge: the payload is above Config.MaxMessage.
	ErrTooLarge = errors.New("gm: message too large")
)

// FrameError is what Receive returns for a frame that no member of any supported version sends. The caller closes the
// link that it came from and tells LinkDown; nothing of the frame had an effect.
type FrameError struct {
	From   Member // Node and Incarnation as the link knows them
	Reason string
}

func (e *FrameError) Error() string {
	return fmt.Sprintf("gm: malformed frame from %s (incarnation %d): %s", e.From.Node, e.From.Incarnation, e.Reason)
}
