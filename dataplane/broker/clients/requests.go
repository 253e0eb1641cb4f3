package clients

import (
	"maps"
	"slices"
	"sync"

	"warren/dataplane/base/info"
	"warren/dataplane/door"
)

// firstRequest is the base for the numbers of requests. It is above the numbers of all AMQP connections, so requests are listed after
// those.
const firstRequest = 1 << 40

// Requests tracks the long-lived HTTP requests, which last until their clients disconnect. Operators list and close them like connections.
// The zero value is ready for use. All methods may be called from any goroutine.
type Requests struct {
	mu    sync.Mutex
	begun uint64
	open  map[uint64]request
}

type request struct {
	about info.Connection
	user  door.User
	end   func(reason string)
}

// Follow registers a request, which stays listed until it is closed or done is called. end is called to close the request, and must not
// block.
func (c *Cluster) Follow(about info.Connection, user door.User, end func(reason string)) (done func()) {
	about.PID.Node = c.Self
	if s := c.Server(); s != nil {
		about.PID.Creation = s.cfg.Self.Incarnation
	}
	r := &c.Requests
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.open == nil {
		r.open = map[uint64]request{}
	}
	r.begun++
	about.PID.ID = firstRequest + r.begun
	r.open[about.PID.ID] = request{about, user, end}
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.open, about.PID.ID)
	}
}

// list returns the requests with numbers above after, in their order.
func (r *Requests) list(after uint64) (out []Client) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, number := range slices.Sorted(maps.Keys(r.open)) {
		if number > after {
			out = append(out, Client{Connection: r.open[number].about})
		}
	}
	return out
}

// close ends the selected requests, and returns how many there were.
func (r *Requests) close(which Selection) (closed uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for number, one := range r.open {
		if which.selects(one.about.PID, one.user, one.about.VHost) && (which.Limit == 0 || closed < which.Limit) {
			one.end(which.Reason)
			delete(r.open, number)
			closed++
		}
	}
	return closed
}
