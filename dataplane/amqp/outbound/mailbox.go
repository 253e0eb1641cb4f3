package outbound

import "sync"

// Mailbox is the part of a Channel that keeps deliveries and verdicts, for a client of another protocol to fill. So
// both have the same windows.
type Mailbox struct {
	readable
	ch *Channel
}

// readable are the methods of a Channel that send nothing.
type readable interface {
	// Connection is good for Server, Local, Blocked and Budget only.
	Connection() *Conn
	News() <-chan struct{}
	Err() error
	OpenWindow() *Window
	Deliveries() (all []Received, cancelled bool)
	NextVerdict() (Verdict, bool)
	TakeReturns() int
}

// NewMailbox returns an empty one. The budget may be nil.
func NewMailbox(budget *Budget) *Mailbox {
	c := &Conn{budget: budget}
	c.drained = sync.NewCond(&c.mu)
	ch := &Channel{conn: c, news: make(chan struct{}, 1), done: make(chan struct{})}
	return &Mailbox{ch, ch}
}

// Deliver waits until the window has room for a message, or has overflowed. It needs an open window.
func (m *Mailbox) Deliver(d Received) {
	m.ch.conn.mu.Lock()
	defer m.ch.conn.mu.Unlock()
	spooled, keep := m.ch.window.admit(int64(len(d.Properties)), int64(len(d.Body)))
	if spooled != nil {
		keep = m.ch.window.write(spooled, 0, d.Body)
		d.Spooled, d.Body = spooled, nil
	}
	if keep {
		m.ch.deliveries = append(m.ch.deliveries, d)
		notify(m.ch.news)
	}
}

// ExpectAnswer keeps Deliver from waiting until the result is called; see Window.
func (m *Mailbox) ExpectAnswer() (answered func()) { return m.ch.conn.expectAnswer() }

// Decide adds the verdict on the oldest publish that has none.
func (m *Mailbox) Decide(v Verdict) {
	m.ch.conn.mu.Lock()
	defer m.ch.conn.mu.Unlock()
	m.ch.sent = append(m.ch.sent, unconfirmed{verdict: v})
	m.ch.decided++
	notify(m.ch.news)
}

// Wake gives News a value.
func (m *Mailbox) Wake() { notify(m.ch.news) }

// End sets Err, unless that is set.
func (m *Mailbox) End(cause error) {
	m.ch.conn.mu.Lock()
	defer m.ch.conn.mu.Unlock()
	if m.ch.err == nil {
		m.ch.end(cause)
	}
}
