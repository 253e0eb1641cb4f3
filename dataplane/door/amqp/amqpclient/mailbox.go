package amqpclient

import "sync"

// Mailbox buffers deliveries and verdicts (answers to publishes) like a Channel, but sends nothing. The AMQP 1.0 client of package bridge
// fills it, so that shovels of both protocols read their messages in the same way, and share the memory limits of Window.
type Mailbox struct {
	readable
	ch *Channel
}

// readable are the methods of a Channel that send nothing.
type readable interface {
	// Connection returns a Conn that supports only ServerProperties, IsLocal, Blocked and Budget.
	Connection() *Conn
	Notifications() <-chan struct{}
	Err() error
	OpenWindow() *Window
	Deliveries() (all []Delivery, cancelled bool)
	NextVerdict() (Verdict, bool)
	TakeReturns() int
}

// NewMailbox returns an empty mailbox. The budget may be nil.
func NewMailbox(budget *Budget) *Mailbox {
	c := &Conn{budget: budget}
	c.changed = sync.NewCond(&c.mu)
	ch := &Channel{conn: c, notifications: make(chan struct{}, 1), done: make(chan struct{})}
	return &Mailbox{ch, ch}
}

// Deliver adds a message once the window has room for it, in memory or in the spool. If the window overflows instead, the message
// is dropped. OpenWindow must have been called.
func (m *Mailbox) Deliver(d Delivery) {
	m.ch.conn.mu.Lock()
	defer m.ch.conn.mu.Unlock()
	spooled, keep := m.ch.window.admit(int64(len(d.Properties)), int64(len(d.Body)))
	if spooled != nil {
		keep = m.ch.window.write(spooled, 0, d.Body)
		d.Spooled, d.Body = spooled, nil
	}
	if keep {
		m.ch.deliveries = append(m.ch.deliveries, d)
		notify(m.ch.notifications)
	}
}

// ExpectAnswer keeps Deliver from blocking until answered is called, so that the caller's reader can reach an answer that follows the
// deliveries. Meanwhile a full window overflows instead of waiting.
func (m *Mailbox) ExpectAnswer() (answered func()) { return m.ch.conn.expectAnswer() }

// AddVerdict adds the verdict on the oldest publish that has none.
func (m *Mailbox) AddVerdict(v Verdict) {
	m.ch.conn.mu.Lock()
	defer m.ch.conn.mu.Unlock()
	m.ch.sent = append(m.ch.sent, unconfirmed{verdict: v})
	m.ch.decided++
	notify(m.ch.notifications)
}

// Wake signals the reader of Notifications.
func (m *Mailbox) Wake() { notify(m.ch.notifications) }

// End makes Err return cause, and drops the unread deliveries. Only the first call counts.
func (m *Mailbox) End(cause error) {
	m.ch.conn.mu.Lock()
	defer m.ch.conn.mu.Unlock()
	if m.ch.err == nil {
		m.ch.end(cause)
	}
}
