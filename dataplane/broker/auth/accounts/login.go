package accounts

import (
	"maps"
	"sync"
	"time"

	"warren/metadata/state"
)

// revocationTTL is how long the ending of a user's logins is remembered. It is far longer than a handshake or a request may take between its
// login and its first operation.
const revocationTTL = time.Hour

// revocations records the users whose logins were revoked. Closing their connections is not enough: a client that has authenticated but not
// yet opened a virtual host, or whose HTTP request is still arriving, is in no list of connections. Each revocation (an ending) is
// numbered, and a login is revoked if a later one names its user.
type revocations struct {
	mu    sync.Mutex
	count uint64
	last  map[endedName]ending
	kept  int    // the length of last after its last clean-up
	all   uint64 // the number of the last ending that was for all users
}

// endedName is a name as it was typed or, with inDirectory, its directoryName: the canonical form of all spellings that LDAP treats as
// equal.
type endedName struct {
	name        string
	inDirectory bool
}

type ending struct {
	number uint64
	at     time.Time
}

// mark returns the number of revocations so far. A login takes this number before the password is checked, so that every later revocation
// applies to the login.
func (e *revocations) mark() uint64 {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.count
}

// ForgetApprovals empties the node's cache of what the external services have allowed, so that they are asked again at each user's next
// login.
func (c *Checker) ForgetApprovals() { c.approvals.forget(func(string) bool { return true }) }

// EndLogins ends the logins that a user has made so far, and drops the user's cached approvals; see door.LoginState. That includes the logins
// at an LDAP directory under another spelling of the name.
func (c *Checker) EndLogins(user string) {
	c.EndLoginsByExactName(user)
	if name := directoryName(user); name != "" {
		c.revocations.add(endedName{name: name, inDirectory: true})
	}
}

// EndAllLogins ends the logins of all users. It is for a node that was declared down, and so may have missed whose logins were ended
// meanwhile.
func (c *Checker) EndAllLogins() {
	c.ForgetApprovals()
	e := &c.revocations
	e.mu.Lock()
	defer e.mu.Unlock()
	e.count++
	e.all = e.count
}

// EndLoginsByExactName is EndLogins for the logins under exactly this name.
func (c *Checker) EndLoginsByExactName(user string) {
	// The cache is cleared first, so that a login that begins after the ending cannot use a stale entry.
	inDirectory := directoryName(user)
	c.approvals.forget(func(name string) bool { return directoryName(name) == inDirectory })
	c.revocations.add(endedName{name: user})
}

func (e *revocations) add(user endedName) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.last == nil {
		e.last = map[endedName]ending{}
	}
	// Old entries are removed only when the map has doubled since the last clean-up, which keeps the cost for each revocation constant.
	if len(e.last) > 2*e.kept {
		maps.DeleteFunc(e.last, func(_ endedName, old ending) bool { return time.Since(old.at) > revocationTTL })
		e.kept = len(e.last)
	}
	e.count++
	e.last[user] = ending{e.count, time.Now()}
}

// tagSource returns the tags that one backend gives a user at present.
type tagSource func() []string

func (c *Checker) storedTags(name string) tagSource {
	return func() []string {
		if user := c.find(name); user != nil {
			return user.Tags
		}
		return nil
	}
}

// externalTags returns the source of an external user's tags: the current token, which may be renewed, or the tags that the service gave at
// login.
func externalTags(a *Account) tagSource {
	if h, ok := a.Credential.(*tokenLogin); ok {
		return func() []string { return h.token.Load().Tags }
	}
	tags := a.Tags
	return func() []string { return tags }
}

// login implements door.LoginState: it reports whether a login has been ended, and the user's current tags.
type login struct {
	revocations *revocations
	user        string
	mark        uint64 // how many revocations there were before the password was checked
	tags        []tagSource
	// inDirectory is the directoryName of user, if other spellings mean the same user; else "".
	inDirectory string
	// findUser looks up a user of the cluster. It is nil if the login involves external services alone.
	findUser func(name string) *state.User
}

// Ended implements door.LoginState.
func (l *login) Ended() bool {
	// The node records the revocation for a deleted user in the background, some time after the user has left the metadata.
	if l.findUser != nil && l.findUser(l.user) == nil {
		return true
	}
	l.revocations.mu.Lock()
	defer l.revocations.mu.Unlock()
	asTyped := l.revocations.last[endedName{name: l.user}]
	inDirectory := l.revocations.last[endedName{name: l.inDirectory, inDirectory: true}]
	return max(asTyped.number, inDirectory.number, l.revocations.all) > l.mark
}

// Tags implements door.LoginState.
func (l *login) Tags() (all []string) {
	for _, tags := range l.tags {
		all = append(all, tags()...)
	}
	return all
}
