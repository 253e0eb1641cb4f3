package mqttsession

import (
	"sync"
	"sync/atomic"
	"time"

	"warren/dataplane/broker/auth/rights"
	"warren/dataplane/broker/clients/session"
	"warren/dataplane/broker/queues/queueproxy"
	"warren/dataplane/door"
)

// Device implements door.Device: it is the broker's side of one MQTT client's connection. It holds the connection's claim on its client
// identifier, its subscriptions with QoS 0, its will, and the state of its row in the table of sessions.
type Device struct {
	service *Service
	session *session.Session
	sink    door.DeviceSink
	id      identity
	user    string
	gone    chan struct{} // closed when the connection has ended and its last writes are answered
	stamp   stamp         // orders the claims of all nodes; set by Claim
	// mayTakeOver is set by Claim. It returns an error if the user may not close another user's connection.
	mayTakeOver func() error
	admitted    atomic.Bool // all nodes have accepted the claim
	denied      atomic.Bool // mayTakeOver has refused, so this claim does not block other users

	// Only the connection's goroutine uses these fields.
	claim            claim
	hub              *hub      // feeds the node's subscriptions with QoS 0 from one shared queue
	keys             []string  // the binding keys passed to Listen
	lastCourtesyWait time.Time // when a publish last waited for a subscription in progress
	// mayOvertakeWill is set while the will of an earlier connection may not have reached the table of retained messages.
	mayOvertakeWill bool

	mu                    sync.Mutex
	listenPermissionQueue string // the queue name against which the permission for Listen is checked
	closed                bool
	pendingWrites         int           // changes of the table that are not answered yet
	will                  string        // the key of the will's row in the table of sessions
	expiry                time.Duration // how long the session outlasts the connection
	subscribed            bool
	hasSessionRow         bool        // the table has the session's row
	rowNamesUser          bool        // the row has had child rows for QoS 2, and therefore names its user
	renewal               *time.Timer // renews the session's row; nil until the connection takes over the session
}

var _ door.Device = (*Device)(nil)

// Device makes the device of a session whose user has a ClientID.
func (s *Service) Device(of *session.Session, sink door.DeviceSink) *Device {
	about := of.Info()
	return &Device{
		service: s, session: of, sink: sink, id: identity{about.VHost, about.User.ClientID}, user: ownerName(about.User),
		gone: make(chan struct{}),
	}
}

// ownerName returns the name by which a session's row identifies its user. A user of an external service gets a prefix, to differ from the
// cluster's own user of that name.
func ownerName(user door.User) string {
	if user.Rights != nil {
		return "\x00" + user.Name
	}
	return user.Name
}

// May implements door.Device.
func (d *Device) May(q door.PermissionQuery) error { return d.session.May(q) }

// CheckListening closes the connection if its user has lost the permission for its subscriptions with QoS 0.
func (d *Device) CheckListening() {
	if err := d.mayListen(); err != nil {
		d.sink.Fail(err)
	}
}

// mayListen checks the permission to read for the client's subscriptions with QoS 0, if it has any.
func (d *Device) mayListen() error {
	d.mu.Lock()
	queue := d.listenPermissionQueue
	d.mu.Unlock()
	if queue == "" {
		return nil
	}
	return d.May(door.PermissionQuery{Kind: door.KindQueue, Permission: rights.Read, Name: queue})
}

// WhenSettled implements door.Device.
func (d *Device) WhenSettled(t door.Token, then func()) {
	if from, queued := t.Ref.(*queueproxy.Proxy); queued {
		from.WhenSettled(then)
		return
	}
	then()
}

// Count implements door.Device. It counts the messages with QoS 0 that were sent without a queue, and those that were dropped.
func (d *Device) Count(sent, dropped int) {
	if sent > 0 {
		d.session.CountUnqueued(sent)
	}
	if dropped > 0 {
		d.service.cfg.LastDropped.Store(time.Now().UnixMilli())
		d.service.cfg.Dropped.Add(uint64(dropped))
	}
}

// Close implements door.Device.
func (d *Device) Close() {
	for len(d.keys) > 0 {
		d.Unlisten(d.keys[len(d.keys)-1])
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.startRowExpiry()
	d.closed = true
	d.releaseClaimIfDone()
}

// isClosed reports whether the connection has ended. Its claim stays until its last changes are stored.
func (d *Device) isClosed() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.closed
}

// releaseClaimIfDone gives up the claim once the connection has ended and all its writes are answered. The caller holds mu.
func (d *Device) releaseClaimIfDone() {
	if d.closed && d.pendingWrites == 0 {
		d.service.releaseClaim(d)
		close(d.gone)
	}
}
