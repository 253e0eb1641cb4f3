package accounts

import (
	"maps"
	"strings"
	"sync"
	"time"
)

// keepEndings is far longer than a handshake or a request may take between its login and its first act.
const keepEndings = time.Hour

// endings remembers whose logins were ended. A client that has shown its password and has not opened a virtual host
// yet, or whose request is still arriving, is in no list of connections that could be closed.
type endings struct {
	mu    sync.Mutex
	count uint64
	last  map[string]ending // by user
	kept  int               // of last, when the old ones were last removed
}

type ending struct {
	number uint64
	at     time.Time
}

func (e *endings) mark() uint64 {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.count
}

// ForgetApprovals has other services asked anew at each user's next login.
func (c *Checker) ForgetApprovals() { c.memory.forget(func(string) bool { return true }) }

// EndLogins ends the logins that a user has made so far, and drops the user's cached approvals; see amqp.Standing.
func (c *Checker) EndLogins(user string) {
	// This comes first, so that a login which is not ended has not used the cache either. Directories ignore case.
	c.memory.forget(func(name string) bool { return strings.EqualFold(name, user) })
	e := &c.endings
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.last == nil {
		e.last = map[string]ending{}
	}
	if len(e.last) > 2*e.kept {
		maps.DeleteFunc(e.last, func(_ string, old ending) bool { return time.Since(old.at) > keepEndings })
		e.kept = len(e.last)
	}
	e.count++
	e.last[user] = ending{e.count, time.Now()}
}

// tagSource returns the tags that one back end gives a user at present.
type tagSource func() []string

func (c *Checker) storedTags(name string) tagSource {
	return func() []string {
		if user := c.find(name); user != nil {
			return user.Tags
		}
		return nil
	}
}

// foreignTags are those of a token, which may be renewed, or those that another service gave at the login.
func foreignTags(a *Account) tagSource {
	if h, ok := a.Pass.(*holder); ok {
		return func() []string { return h.token.Load().Tags }
	}
	tags := a.Tags
	return func() []string { return tags }
}

// login implements amqp.Standing.
type login struct {
	endings *endings
	user    string
	mark    uint64 // how many endings there were before the password was checked
	tags    []tagSource
}

// Ended implements amqp.Standing.
func (l *login) Ended() bool {
	l.endings.mu.Lock()
	defer l.endings.mu.Unlock()
	return l.endings.last[l.user].number > l.mark
}

// Tags implements amqp.Standing.
func (l *login) Tags() (all []string) {
	for _, tags := range l.tags {
		all = append(all, tags()...)
	}
	return all
}
