package mqttsession

import (
	"context"
	"strconv"
	"strings"
	"time"

	"warren/dataplane/broker/declare/mqtttable"
	"warren/dataplane/broker/queues/copyaccess"
	"warren/dataplane/door"
	"warren/dataplane/message"
	"warren/dataplane/queue"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// This file keeps the state of an MQTT session in the replicated table of sessions: a row for the session, child rows for unfinished
// exchanges with QoS 2, and rows for wills. A row's key is the client identifier followed by one of these suffixes (docs/design/mqtt.md,
// Formats).
const (
	sessionPart  = queue.KeySeparator + "s"
	receivedPart = sessionPart + queue.KeySeparator + "i" // a received message that awaits its release; the packet identifier follows
	sentPart     = sessionPart + queue.KeySeparator + "o" // a message sent to the client; the packet identifier follows
	willPart     = queue.KeySeparator + "w"               // a will; its willInfo follows as JSON
)

const (
	// A session's row has an expiry, because a node that fails cannot start the session's expiry when its connections end. A connection
	// therefore renews its row at an interval within these bounds, and each renewal lasts for the session's expiry plus two intervals.
	soonestRenewal = 10 * time.Second
	latestRenewal  = time.Hour
	// queueMargin is how much longer the row lasts if the session has queues, because a failover restarts the expiry of those queues.
	queueMargin = 24 * time.Hour
	// leavingWait is how long a connection waits for the previous connection's will to be delivered, because its own messages must come
	// after that will.
	leavingWait = time.Second
	// rememberWait is how long a client's first message waits for its session's row to be stored. The message is sent even if that takes
	// longer.
	rememberWait = time.Second
	// retriedWait is longer than the longest pause between two attempts to deliver a released message.
	retriedWait = 3 * time.Second
)

// LoadState implements door.Device.
func (d *Device) LoadState(ctx context.Context, clean bool, mayTakeOver func() error) (m door.SessionState, err error) {
	s := d.service
	if _, exists := s.cfg.Routes.Queue(d.id.VHost, state.SessionTable); !exists || d.claim.tableHasNoRows {
		return m, nil
	}
	// Until masters learn that a node is down, they accept its changes and keep its consumers' messages. Wait until they all know.
	s.cfg.Node.AwaitReachable(ctx, s.lastNodeChangeIndex())
	var wills []string
	var rowNamesUser bool
	// leaving says that messages which the table has released for this client, such as a will, have not reached all their targets yet.
	leaving, err := s.walkRows(ctx, d.id.VHost, state.SessionTable, d.rowsRequest(), func(r *copyaccess.Row) error {
		part := r.Key[len(d.id.ClientID):]
		switch {
		case part == sessionPart:
			// The body of a session's row is the flag byte, followed by the user's name once the session has used QoS 2. Another user's
			// session without queues is taken over only if mayTakeOver allows it.
			m.Known, m.Subscribed, rowNamesUser = true, isFlagSet(r.Body), len(r.Body) > 1
			if rowNamesUser && !m.Subscribed && string(r.Body[1:]) != d.user {
				return mayTakeOver()
			}
		case strings.HasPrefix(part, sentPart) && len(r.Body) > 0:
			id, _ := strconv.ParseUint(part[len(sentPart):], 10, 16)
			m.Sent = append(m.Sent, door.PendingQoS2{ID: uint16(id), Received: isFlagSet(r.Body), Message: string(r.Body[1:])})
		case strings.HasPrefix(part, willPart):
			wills = append(wills, r.Key)
		}
		return nil
	})
	if err != nil {
		return m, err
	}
	d.mu.Lock()
	d.hasSessionRow, d.rowNamesUser = m.Known, rowNamesUser
	d.mu.Unlock()
	sent, err := d.endWills(ctx, wills, clean, mayTakeOver)
	if err == nil && (leaving || sent) {
		d.mayOvertakeWill, err = d.awaitReleased(ctx, leavingWait)
	}
	return m, err
}

// isFlagSet reads the first byte of a row's body. In a session's row it says that the session has subscriptions, and in the row of a sent
// message that the client has received it.
func isFlagSet(body []byte) bool { return len(body) > 0 && body[0] == '1' }

func flagByte(set bool) []byte {
	if set {
		return []byte{'1'}
	}
	return []byte{'0'}
}

// awaitReleased waits until the messages that the table has released for the client are delivered. It reports whether some are still in
// flight at the timeout.
func (d *Device) awaitReleased(ctx context.Context, timeout time.Duration) (leaving bool, err error) {
	// Only the page's Leaving matters here, not its rows.
	none := copyaccess.LookupRequest{Prefix: d.id.ClientID + willPart}
	for end := time.Now().Add(timeout); time.Now().Before(end); {
		page, err := d.service.lookup(ctx, d.id.VHost, state.SessionTable, none)
		if err != nil || !page.Leaving {
			return false, err
		}
		if !retry.Sleep(ctx, retryPause) {
			return false, context.Cause(ctx)
		}
	}
	return true, nil
}

// awaitEarlierWill makes a retained message wait for the will of an earlier connection, which would otherwise replace it. The will may be waiting
// for the table of retained messages. If it is still in flight after that table has been available for a while, it is waiting for a
// subscriber instead, and awaitEarlierWill returns.
func (d *Device) awaitEarlierWill(ctx context.Context) error {
	if !d.mayOvertakeWill {
		return nil
	}
	// This lookup only waits until the table of retained messages is available.
	_, err := d.service.lookup(ctx, d.id.VHost, state.RetainedTable, copyaccess.LookupRequest{Prefix: queue.KeySeparator})
	if err == nil {
		_, err = d.awaitReleased(ctx, retriedWait)
	}
	d.mayOvertakeWill = err != nil
	return err
}

// Describe implements door.Device.
func (d *Device) Describe(expiry time.Duration, subscribed bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	changed := d.expiry != expiry || d.subscribed != subscribed || d.renewal == nil
	d.expiry, d.subscribed = expiry, subscribed
	switch {
	case d.hasSessionRow && subscribed && !d.rowNamesUser: // the session's queues now make the row redundant
		d.deleteSessionRow()
	case d.hasSessionRow && changed:
		d.renewSessionRow(d.closeOnFailedWrite())
	}
}

// RecordSession implements door.Device. The row names no user, because it protects no data.
func (d *Device) RecordSession(ctx context.Context) {
	answer := make(chan bool, 1)
	d.mu.Lock()
	if d.hasSessionRow {
		d.mu.Unlock()
		return
	}
	d.hasSessionRow = true
	d.renewSessionRow(func(ok bool) { answer <- ok })
	d.mu.Unlock()
	select {
	case <-answer:
	case <-time.After(rememberWait):
	case <-ctx.Done():
	}
}

// own writes the session's row with the name of its user, which must happen before the first child row. The caller holds mu.
func (d *Device) own() {
	if !d.rowNamesUser {
		d.hasSessionRow, d.rowNamesUser = true, true
		d.renewSessionRow(d.closeOnFailedWrite())
	}
}

// renewSessionRow writes the session's row, and schedules the next renewal. The caller holds mu.
func (d *Device) renewSessionRow(done func(bool)) {
	period := min(max(d.expiry/2, soonestRenewal), latestRenewal)
	d.writeSession(2*period, done) // the margin covers the time until the next renewal
	if d.renewal != nil {
		d.renewal.Stop()
	}
	d.renewal = time.AfterFunc(period, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		if d.hasSessionRow && !d.closed {
			d.renewSessionRow(d.closeOnFailedWrite())
		}
	})
}

// writeSession stores the session's row, which expires margin after the session would. The caller holds mu.
func (d *Device) writeSession(margin time.Duration, done func(bool)) {
	m := message.Message{Body: flagByte(d.subscribed)}
	if d.rowNamesUser {
		m.Body = append(m.Body, d.user...)
	}
	if d.subscribed {
		margin += queueMargin
	}
	if d.expiry != door.NeverExpires {
		m.Expiry = d.service.cfg.Node.Time().Add(d.expiry.Milliseconds()).Add(margin.Milliseconds())
	}
	d.change(mqtttable.Change{Key: d.id.ClientID + sessionPart, Kind: queue.Put, Message: m}, done)
}

// closeOnFailedWrite returns a callback that closes the connection if a write fails, because its exchanges with QoS 2 would be forgotten. It returns
// nil if the session has had none. The caller holds mu.
func (d *Device) closeOnFailedWrite() func(stored bool) {
	if !d.rowNamesUser {
		return nil
	}
	return func(stored bool) {
		if !stored {
			d.sink.Fail(notStored(d.id.VHost))
		}
	}
}

func notStored(vhost string) error {
	return door.Errorf(door.ResourceError, "queue '%s' in vhost '%s' is down or full", state.SessionTable, vhost)
}

// startRowExpiry starts the expiry of the session's row when the connection ends. The caller holds mu.
func (d *Device) startRowExpiry() {
	if d.renewal == nil { // the connection never took over the session
		return
	}
	d.renewal.Stop()
	switch {
	case !d.hasSessionRow:
	case d.expiry == 0:
		d.change(mqtttable.Change{Key: d.id.ClientID + sessionPart, Kind: queue.End}, nil)
	default:
		d.writeSession(0, d.closeOnFailedWrite())
	}
}

// DeleteState implements door.Device.
func (d *Device) DeleteState() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.deleteSessionRow()
}

func (d *Device) deleteSessionRow() {
	d.change(mqtttable.Change{Key: d.id.ClientID + sessionPart, Kind: queue.End}, d.closeOnFailedWrite())
	d.hasSessionRow, d.rowNamesUser = false, false
}

// Hold implements door.Device.
func (d *Device) Hold(id uint16, m message.Message, done func(bool)) {
	d.changeChildRow(receivedPart, id, mqtttable.Change{Kind: queue.Hold, Message: m}, done)
}

// Release implements door.Device.
func (d *Device) Release(id uint16, done func(bool)) {
	d.changeChildRow(receivedPart, id, mqtttable.Change{Kind: queue.Release}, done)
}

// DropHeld implements door.Device.
func (d *Device) DropHeld(id uint16) {
	d.changeChildRow(receivedPart, id, mqtttable.Change{Kind: queue.Delete}, nil)
}

// NoteSent implements door.Device.
func (d *Device) NoteSent(s door.PendingQoS2, done func(bool)) {
	m := message.Message{Body: append(flagByte(s.Received), s.Message...)}
	d.changeChildRow(sentPart, s.ID, mqtttable.Change{Kind: queue.Put, Message: m}, done)
}

// ForgetSent implements door.Device.
func (d *Device) ForgetSent(id uint16) {
	d.changeChildRow(sentPart, id, mqtttable.Change{Kind: queue.Delete}, nil)
}

// changeChildRow changes the child row of a packet identifier. Before it creates one, it makes sure that the session's row names its user.
func (d *Device) changeChildRow(part string, id uint16, c mqtttable.Change, done func(bool)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if creates(c.Kind) && !d.closed {
		d.own()
	}
	c.Key = d.id.ClientID + part + strconv.Itoa(int(id))
	d.change(c, done)
}

func creates(kind queue.Change) bool { return kind == queue.Put || kind == queue.Hold }

// change hands a change to the table's writer, and keeps the device's claim until it is answered. The caller holds mu.
func (d *Device) change(c mqtttable.Change, done func(bool)) {
	if d.closed {
		return
	}
	d.pendingWrites++
	d.service.change(d.id.VHost, c, func(ok bool) {
		if done != nil {
			done(ok)
		}
		d.mu.Lock()
		defer d.mu.Unlock()
		d.pendingWrites--
		d.releaseClaimIfDone()
	})
}

// change sends a change to the table of sessions, and reports the outcome to done. It never calls done before it returns.
func (s *Service) change(vhost string, c mqtttable.Change, done func(bool)) {
	m, err := mqtttable.Wrap(c)
	if err != nil {
		s.cfg.Log.Error("change of an MQTT session cannot be stored", "vhost", vhost, "error", err)
		s.cfg.Go(func() { done(false) })
		return
	}
	s.write(tableKey{vhost, state.SessionTable}, write{message: m, creates: creates(c.Kind), done: done})
}

// changeAndWait makes a change and waits until it is stored.
func (d *Device) changeAndWait(ctx context.Context, c mqtttable.Change) error {
	answer := make(chan bool, 1)
	d.mu.Lock()
	d.change(c, func(ok bool) { answer <- ok })
	d.mu.Unlock()
	select {
	case ok := <-answer:
		if !ok {
			return notStored(d.id.VHost)
		}
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
