package door

import (
	"context"
	"sync"

	"warren/dataplane/base/memory"
	"warren/dataplane/door/incoming"
	"warren/dataplane/door/outgoing"
)

// MemoryPlan is a door's part in the memory of its node (docs/design/memory.md).
type MemoryPlan struct {
	// Incoming has the bodies that have not come completely; nil: a pool of 128 MiB.
	Incoming *memory.Pool
	// Pager has the messages on their way to clients; nil: they have no limit.
	Pager *outgoing.Pager
	// Afford, if not nil, says why the node cannot spare so many bytes for a new connection, channel or consumer.
	Afford func(bytes int64) error
	// Measure, if not nil, raises the memory alarm now if it is due.
	Measure func()
}

// These are the bytes of memory that a node expects a new connection, channel or consumer to take.
const (
	connectionCost = 64 << 10
	channelCost    = 16 << 10
	consumerCost   = 4 << 10
)

// The kernel buffers up to 4 MiB for each client that does not read. A container's limit counts that memory, and the node has to
// remember each delivery in it. So once a door has roomySockets connections, a new socket buffers only mostUnsent unsent bytes.
const (
	roomySockets = 32
	mostUnsent   = 64 << 10
)

func (m MemoryPlan) withDefaults() MemoryPlan {
	if m.Incoming == nil {
		m.Incoming = memory.NewPool(128 << 20)
	}
	if m.Pager == nil {
		m.Pager = outgoing.NewPager(outgoing.Config{})
	}
	return m
}

// intake makes the store for unfinished bodies; largest is the size of the largest message.
func (m MemoryPlan) intake(largest int64) *incoming.Intake {
	return incoming.New(incoming.Config{Pool: m.Incoming, Spool: m.Pager.Spool(), Largest: largest, Measure: m.Measure})
}

// Unfinished is how many bytes of memory the bodies hold that clients are still sending.
func (d *Door) Unfinished() int64 { return d.cfg.Memory.Incoming.Used() }

// publisher is a client as an incoming.Publisher.
type publisher struct{ *Client }

func (p publisher) Name() string { return p.Info.Name() }

// Refuse implements incoming.Publisher: it closes the connection with 506 RESOURCE_ERROR.
func (p publisher) Refuse(why error) { p.conn.Fail(Errorf(ResourceError, "%v", why)) }

// Waits implements incoming.Publisher: the connection counts as blocked while it waits for room for a body.
func (p publisher) Waits(waits bool) {
	if waits {
		p.block("low on memory")
	} else {
		p.block("")
	}
}

// afford returns a refusal with the given code if the node cannot spare so many bytes for a new connection, channel, consumer or
// link, which what names. Local connections are never refused, since other limits bound them.
func (c *Client) afford(what string, bytes int64, code uint16) *Error {
	afford := c.door.cfg.Memory.Afford
	if afford == nil || c.Local != nil {
		return nil
	}
	if err := afford(bytes); err != nil {
		return Errorf(code, "no new %s: %v; use another node, or try again later", what, err).OfKind(Overloaded)
	}
	return nil
}

// AwaitSent waits until the client has read what is spooled for it, or ctx ends. A protocol calls it, on any goroutine,
// before it brings messages into memory that no consumer's window bounds.
func (c *Client) AwaitSent(ctx context.Context) { c.Socket.awaitSent(ctx.Done()) }

// finish ends a connection whose protocol has returned. It releases the messages that the connection held, gives the client
// CloseTimeout to read what is spooled, and closes the socket.
func (c *Client) finish() {
	c.Held.Close()
	if c.Socket.Spooled() {
		ctx, cancel := context.WithTimeout(context.Background(), c.door.cfg.CloseTimeout)
		defer cancel()
		c.AwaitSent(ctx)
	}
	c.Cut()
	c.Socket.backlog.Wait()
}

// unread remembers the deliveries that were written to the spool. Their consumers get their windows back only when the client has
// read the spool, or the queues would empty themselves into the spool.
type unread struct {
	mu   sync.Mutex
	runs []unreadRun
}

// unreadRun holds the arguments of one postponed call of ChannelBackend.Drained.
type unreadRun struct {
	channel  *Channel
	tag      string
	messages int
	bytes    int64
}

// add postpones a run until the connection behind has sent its backlog. If the backlog is gone already, the run is reported at
// once.
func (u *unread) add(run unreadRun, behind *outgoing.Conn) {
	u.mu.Lock()
	u.runs = append(u.runs, run)
	u.mu.Unlock()
	if !behind.WhenSent(u.report) {
		u.report()
	}
}

// report gives the windows of all postponed runs back to their consumers.
func (u *unread) report() {
	u.mu.Lock()
	runs := u.runs
	u.runs = nil
	u.mu.Unlock()
	for _, r := range runs {
		r.channel.backend.Drained(r.tag, r.messages, r.bytes)
	}
}
