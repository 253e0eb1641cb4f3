package clients

import (
	"cmp"
	"net"
	"slices"
	"sync"

	"warren/dataplane/door"
	"warren/metadata/base/bounds"
)

// LoginCount counts clients' attempts to log in. Source and User are empty in the sum over all.
type LoginCount struct {
	Source, User      string
	Failed, Succeeded uint64
}

// maxSources limits how many pairs of address and user are counted separately. Logins from further pairs count only in the total.
const maxSources = 1000

type source struct{ address, user string }

// Logins counts clients' attempts to log in to a node since it started or the counts were reset. It also counts by address and user while
// an operator has switched that on with Track. The zero value is ready for use. All methods may be called from any goroutine.
type Logins struct {
	mu       sync.Mutex
	sum      LoginCount
	bySource map[source]*LoginCount // nil: not tracked
}

func (l *Logins) count(c door.Credentials, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	to := []*LoginCount{&l.sum}
	if one := l.source(c); one != nil {
		to = append(to, one)
	}
	for _, n := range to {
		if err != nil {
			n.Failed++
		} else {
			n.Succeeded++
		}
	}
}

// source is the counter of a login's source; nil: it is not counted separately. Called with mu held.
func (l *Logins) source(c door.Credentials) *LoginCount {
	if l.bySource == nil {
		return nil
	}
	key := source{user: bounds.Clip(c.Username, bounds.Name)}
	if tcp, ok := c.Remote.(*net.TCPAddr); ok {
		key.address = tcp.IP.String()
	}
	if l.bySource[key] == nil && len(l.bySource) < maxSources {
		l.bySource[key] = &LoginCount{Source: key.address, User: key.user}
	}
	return l.bySource[key]
}

// Counts returns the total and, if sources are tracked, the count of each source, sorted by address and user.
func (l *Logins) Counts() (sum LoginCount, sources []LoginCount) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, n := range l.bySource {
		sources = append(sources, *n)
	}
	slices.SortFunc(sources, func(a, b LoginCount) int { return cmp.Or(cmp.Compare(a.Source, b.Source), cmp.Compare(a.User, b.User)) })
	return l.sum, sources
}

// Reset sets all counts to zero.
func (l *Logins) Reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sum = LoginCount{}
	clear(l.bySource)
}

// Track switches the counting of logins by address and user on or off.
func (l *Logins) Track(on bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case !on:
		l.bySource = nil
	case l.bySource == nil:
		l.bySource = map[source]*LoginCount{}
	}
}
