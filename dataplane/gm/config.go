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
	DefaultMaxMessage    = 600 << 20 // the largest body that clients may publish, and its overhead
	DefaultMaxFrame      = 1 << 20
	// MessageOverhead is added to each message's payload size in every window, so that empty messages are limited too.
	MessageOverhead = 64
)

// Config is what a member must know before its first view. Zero values mean the defaults.
type Config struct {
	// Self is this member, exactly as the views name it, JoinIndex included.
	Self Member
	// Window sets two separate limits in bytes. One is for this member's own Bulk messages that not all members are known to have received
	// (I7). The other is the credit that this member grants its predecessor: Bulk messages that it has not yet forwarded and persisted
	// (R10).
	Window int
	// ControlWindow limits the own Control and Barrier messages that are not yet known received by all.
	ControlWindow int
	// KeepAside limits the bytes of buffered frames from views that this member has not installed yet (R5). Beyond it, the frames are
	// dropped and their link is reset. The default covers all that may be in flight: Window, one message and 1 MiB.
	KeepAside int
	// Fragment is the size above which a payload travels in pieces of at most that size (R11).
	Fragment int
	// MaxMessage limits the size of one payload, both in Broadcast and in received frames.
	MaxMessage int
	// MaxFrame limits one frame. It must leave room for Fragment and the members' names.
	MaxFrame int
	// BatchMessages and BatchBytes limit the messages that share one frame, and their payloads. The defaults, 1024 and
	// 64 KiB, are also the largest values.
	BatchMessages, BatchBytes int
	// WaitingFrames limits the frames that wait behind messages without credit. Beyond it, the link is reset. Such frames are few, since
	// each stems from a Start or a round of tokens. Default 256.
	WaitingFrames int
	// Views is how many past views a member keeps, and so how far its predecessor may lag before its frames cannot be read. Default 256.
	Views int
	// Watcher, if not nil, is told of the limits that are reached.
	Watcher LimitWatcher
}

// LimitWatcher lets a test see which limits its histories reach.
type LimitWatcher interface {
	// Reached is called with the name of a field of Config whenever that limit takes effect.
	Reached(name string)
}

// checkReached returns reached, and tells the Watcher the name of the limit if reached is true.
func (c *Config) checkReached(name string, reached bool) bool {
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
	// ErrWindowFull asks the caller to try again after the output WindowOpen. Bulk gets it while this member's Bulk messages in flight fill
	// Config.Window, or while the link to the successor is not started (I7). Other classes get it only beyond Config.ControlWindow.
	ErrWindowFull = errors.New("gm: window full")
	// ErrExpelled: this member is not in the newest view and never will be again.
	ErrExpelled = errors.New("gm: expelled from the group")
	// ErrNotJoined: this member has no view yet, or is still waiting for its first Start (R9). The output Joined signals the end of that
	// wait.
	ErrNotJoined = errors.New("gm: not joined yet")
	// ErrTooLarge: the payload is above Config.MaxMessage.
	ErrTooLarge = errors.New("gm: message too large")
)

// FrameError is returned by Receive for a frame that no member of any supported version sends. The frame has had no effect. The caller
// closes the link that it came from, and calls LinkDown.
type FrameError struct {
	From   Member // Node and Incarnation as the link knows them
	Reason string
}

func (e *FrameError) Error() string {
	return fmt.Sprintf("gm: malformed frame from %s (incarnation %d): %s", e.From.Node, e.From.Incarnation, e.Reason)
}
