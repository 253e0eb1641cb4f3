package door

import (
	"context"
	"sync"

	"warren/dataplane/base/memory"
	"warren/dataplane/door/incoming"
	"warren/dataplane/door/outgoing"
)

// MemoryPlan connects a door to the memory limits of its node (docs/design/memory.md).
type MemoryPlan struct {
	// Incoming counts the bodies that have not arrived completely. The default is a pool of 128 MiB.
	Incoming *memory.Pool
	// Pager counts the messages on their way to clients, and moves them to disk (the spool) if memory is short. If it is nil, they have no
	// limit.
	Pager *outgoing.Pager
	// CheckHeadroom, if not nil, returns an error if the node cannot spare the bytes for a new connection, channel or consumer.
	CheckHeadroom func(bytes int64) error
	// Measure, if not nil, checks the node's memory at once, and raises the memory alarm if necessary.
	Measure func()
}

// These are the bytes of memory that a node expects a new connection, channel or consumer to take.
const (
	connectionCost = 64 << 10
	channelCost    = 16 << 10
	consumerCost   = 4 << 10
)

// The kernel buffers up to 4 MiB for each client that does not read. That memory counts towards a container's limit, and the node has to
// track each delivery in it. So once a door has maxUnlimitedSockets connections, a new socket buffers only maxUnsentBytes unsent bytes.
const (
	maxUnlimitedSockets = 32
	maxUnsentBytes      = 64 << 10
)

// minReceiveBuffers lets one distant client of the smallest node use the largest receive buffer that Linux gives by default.
const minReceiveBuffers = 32 << 20

// receiveBufferLimit returns by how many bytes the receive buffers of all clients together grow freely. Those buffers hold
// messages that are still arriving, so they get as much memory as the pool for such messages.
func (m MemoryPlan) receiveBufferLimit() int64 { return max(m.Incoming.Limit(), minReceiveBuffers) }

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
	return incoming.New(incoming.Config{Pool: m.Incoming, Spool: m.Pager.Spool(), MaxMessageSize: largest, Measure: m.Measure})
}

// IncompleteBodyBytes returns the bytes of memory in the bodies that clients are still sending.
func (d *Acceptor) IncompleteBodyBytes() int64 { return d.cfg.Memory.Incoming.Used() }

// publisher adapts a Client to incoming.Publisher.
type publisher struct{ *Client }

func (p publisher) Name() string { return p.Info.Name() }

// Refuse implements incoming.Publisher: it closes the connection with 506 RESOURCE_ERROR.
func (p publisher) Refuse(why error) { p.conn.Fail(Errorf(ResourceError, "%v", why)) }

// SetWaiting implements incoming.Publisher: the connection counts as blocked while it waits for room for a body.
func (p publisher) SetWaiting(waits bool) {
	if waits {
		p.setBlocked("low on memory")
	} else {
		p.setBlocked("")
	}
}

// checkMemory returns a refusal with the given code if the node cannot spare the bytes for a new object; what is "connection", "channel",
// "consumer" or "link". Local connections are never refused, because other limits bound them.
func (c *Client) checkMemory(what string, bytes int64, code uint16) *Error {
	checkMemory := c.door.cfg.Memory.CheckHeadroom
	if checkMemory == nil || c.LocalUser != nil {
		return nil
	}
	if err := checkMemory(bytes); err != nil {
		return Errorf(code, "no new %s: %v; use another node, or try again later", what, err).OfKind(Overloaded)
	}
	return nil
}

// AwaitSent waits until the client has read its spooled output, or ctx ends. A protocol calls it, on any goroutine, before it loads
// messages that are not limited by a consumer's window.
func (c *Client) AwaitSent(ctx context.Context) { c.Socket.awaitSent(ctx.Done()) }

// cleanUp cleans up after the protocol's Serve has returned. It releases the messages that the connection held, gives the client
// CloseTimeout to read its spooled output, and closes the socket.
func (c *Client) cleanUp() {
	c.Held.Close()
	if c.Socket.Spooled() {
		ctx, cancel := context.WithTimeout(context.Background(), c.door.cfg.CloseTimeout)
		defer cancel()
		c.AwaitSent(ctx)
	}
	c.Abort()
	c.Socket.buffer.Close()
	c.Socket.spoolConn.Wait()
}

// postponedDrains records the deliveries that were written to the spool instead of the socket. Their consumers' windows reopen only when the client
// has read the spool, because otherwise the queues would drain into the spool.
type postponedDrains struct {
	mu   sync.Mutex
	runs []postponedDrain
}

// postponedDrain holds the arguments of one postponed call of ChannelBackend.Drained.
type postponedDrain struct {
	channel  *Channel
	tag      string
	messages int
	bytes    int64
}

// add postpones a run until the connection has sent its spooled output. If nothing is spooled any more, the run is reported at once.
func (u *postponedDrains) add(run postponedDrain, behind *outgoing.Conn) {
	u.mu.Lock()
	u.runs = append(u.runs, run)
	u.mu.Unlock()
	if !behind.WhenSent(u.report) {
		u.report()
	}
}

// report makes all postponed calls of Drained, which reopens the consumers' windows.
func (u *postponedDrains) report() {
	u.mu.Lock()
	runs := u.runs
	u.runs = nil
	u.mu.Unlock()
	for _, r := range runs {
		r.channel.backend.Drained(r.tag, r.messages, r.bytes)
	}
}
