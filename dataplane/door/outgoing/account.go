package outgoing

import (
	"sync/atomic"

	"warren/dataplane/base/memory"
	"warren/dataplane/message"
)

// overhead is the estimated memory of a delivery besides its body and properties, in bytes.
const overhead = 512

// The classes of messages, each of which has a pool.
const (
	small = iota
	large
	classes
)

// classOf returns the class of a message, which depends on the size of its body.
func classOf(m *message.Message) int {
	if memory.IsLarge(int64(len(m.Body))) {
		return large
	}
	return small
}

// sizeOf returns the bytes for which a message counts in its pool.
func sizeOf(m *message.Message) int64 { return int64(len(m.Body)+len(m.Properties)) + overhead }

// Tally sums up several messages, so that an Account can be updated for all of them at once.
type Tally struct {
	own    [classes]int64 // bytes
	shared [classes]int64 // messages
}

// Add counts a message.
func (t *Tally) Add(m *message.Message) { t.own[classOf(m)] += sizeOf(m) }

// AddShared notes a message whose memory is counted already.
func (t *Tally) AddShared(s *SharedMessage) { t.shared[classOf(&s.Message)]++ }

// Account charges the node's memory pools for the messages that one connection holds for its client. The Pager checks the accounts to find
// stalled connections, and diverts their output to disk. The methods may be called from any goroutine. They never wait, and usually take no
// lock.
type Account struct {
	pager         *Pager
	conn          *Conn
	park          atomic.Pointer[func()] // see OnStall
	own, shared   [classes]atomic.Int64  // by class: the bytes of unshared messages, and the number of shared ones
	madeProgress  atomic.Bool            // something was released since the pager's last check
	listed        atomic.Bool            // the account is in the pager's list
	closed        atomic.Bool
	stalledChecks int // the pager's checks since it last saw madeProgress; only the pager uses it
}

// Open begins the account of a connection.
func (p *Pager) Open(c *Conn) *Account { return &Account{pager: p, conn: c} }

// OnStall registers park, which is called when the connection should give up the messages that its writer has not taken yet; see
// Pager.Park. park must not block.
func (a *Account) OnStall(park func()) { a.park.Store(&park) }

// Hold counts the messages of a tally in the account and in their pools, and empties the tally. It never waits for room.
func (a *Account) Hold(t *Tally) {
	if *t == (Tally{}) {
		return
	}
	a.applyTally(t, 1)
	if !a.listed.Load() {
		a.pager.list(a)
	}
}

// Release stops counting the messages of a tally, and empties the tally. A connection that holds nothing any more is no longer
// diverted.
func (a *Account) Release(t *Tally) {
	if *t == (Tally{}) {
		return
	}
	a.applyTally(t, -1)
	a.madeProgress.Store(true)
	if !a.holds(small) && !a.holds(large) {
		a.conn.endDiversion()
	}
}

// applyTally adds a tally to the account and the pools (sign 1) or subtracts it (sign -1), and empties the tally. A closed account
// undoes the change at once.
func (a *Account) applyTally(t *Tally, sign int64) {
	for class, pool := range a.pager.pools {
		if n := t.shared[class]; n != 0 {
			a.shared[class].Add(sign * n)
		}
		if bytes := t.own[class]; bytes != 0 {
			a.own[class].Add(sign * bytes)
			if sign > 0 {
				pool.Add(bytes)
			} else {
				pool.Release(bytes)
			}
		}
	}
	*t = Tally{}
	if a.closed.Load() {
		a.returnAllBytes()
	}
}

// holds reports whether the connection holds any message of a class.
func (a *Account) holds(class int) bool { return a.own[class].Load() > 0 || a.shared[class].Load() > 0 }

// Close returns all of the account's bytes to the pools. Later calls of Hold and Release have no net effect on the pools.
func (a *Account) Close() {
	a.closed.Store(true)
	a.returnAllBytes()
	a.pager.unlist(a)
}

// returnAllBytes sets the account's bytes to zero, and gives them back to the pools.
func (a *Account) returnAllBytes() {
	for class, pool := range a.pager.pools {
		pool.Release(a.own[class].Swap(0))
	}
}
