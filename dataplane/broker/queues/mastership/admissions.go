package mastership

import (
	"cmp"
	"slices"
	"time"
)

// A mirror's way into a view has two steps: the metadata add it as a stand-in (AddStandIn) unless it is a member already, and then let it
// enter the view (MirrorReady). A master makes a request for each step, and the request's success is its admission. When a node fails or
// returns, thousands of masters make requests at once, and the last may wait long although nothing is stuck.

// Request numbers the requests of all masters on one node, in the order in which they were made. 0 is no request.
type Request uint64

const (
	// admissionTick is the precision with which Admissions remembers times.
	admissionTick = 50 * time.Millisecond
	// maxAdmissions is how many admissions are remembered. With at most one for each tick, they cover at least the last 100 seconds.
	maxAdmissions = 2048
)

// Admissions tells a waiting master whether the requests before its own are still being admitted. The zero value is ready for use.
type Admissions struct {
	last Request
	// recent ascends both by request and by time. An admission is dropped when an earlier request is admitted after it, because it is
	// then no longer the last admission before any request.
	recent []admission
}

type admission struct {
	request Request
	at      time.Duration
}

// NewRequest numbers a request that is made now.
func (a *Admissions) NewRequest() Request {
	a.last++
	return a.last
}

// Admitted records that a request was admitted at the time now, which never decreases.
func (a *Admissions) Admitted(r Request, now time.Duration) {
	a.recent, now = a.before(r), now.Truncate(admissionTick)
	if n := len(a.recent); n > 0 && a.recent[n-1].at == now {
		return
	}
	if len(a.recent) == maxAdmissions {
		a.recent = a.recent[1:]
	}
	a.recent = append(a.recent, admission{r, now})
}

// LastBefore returns when a request that was made before r was last admitted, or 0 if none is remembered.
func (a *Admissions) LastBefore(r Request) time.Duration {
	earlier := a.before(r)
	if len(earlier) == 0 {
		return 0
	}
	return earlier[len(earlier)-1].at
}

// before returns the remembered admissions of the requests that were made before r.
func (a *Admissions) before(r Request) []admission {
	n, _ := slices.BinarySearchFunc(a.recent, r, func(one admission, r Request) int { return cmp.Compare(one.request, r) })
	return a.recent[:n]
}
