package accounts

import (
	"sync"
	"time"

	"warren/dataplane/broker/auth/rights"
	"warren/dataplane/door"
)

// maxAnswers bounds the permissions that are remembered for one login.
const maxAnswers = 1024

// answers caches the permissions that one login was granted, because they are checked for every message.
type answers struct {
	mu  sync.Mutex
	all map[door.PermissionQuery]grant
}

// grant is a permission that a login was given.
type grant struct {
	given time.Time
	until time.Time // after this time the service is asked again
	// unanswered is the time since which the service has failed to renew the grant. It is zero if no renewal has failed.
	unanswered time.Time
}

func (a *answers) has(q door.PermissionQuery) bool {
	g, _ := a.get(q)
	return time.Now().Before(g.until)
}

// get returns the cached grant, even if it has expired and needs renewal.
func (a *answers) get(q door.PermissionQuery) (grant, bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	g, ok := a.all[q]
	return g, ok
}

func (a *answers) add(q door.PermissionQuery, until time.Time) {
	a.put(q, grant{given: time.Now(), until: until})
}

func (a *answers) put(q door.PermissionQuery, g grant) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.all == nil {
		a.all = map[door.PermissionQuery]grant{}
	}
	if _, known := a.all[q]; !known && len(a.all) >= maxAnswers {
		a.evict()
	}
	a.all[q] = g
}

// evict drops one grant, preferably that of a routing key, because the other keys still need the grant of their exchange. Grants to read
// are dropped last, because their withdrawal must be noticed so that consumers can be ended.
func (a *answers) evict() {
	var victim door.PermissionQuery
	for q := range a.all {
		if victim.Kind == "" || q.Permission != rights.Read || q.Kind == door.KindTopic {
			victim = q
		}
		if victim.Kind == door.KindTopic {
			break
		}
	}
	delete(a.all, victim)
}

func (a *answers) drop(q door.PermissionQuery) (had bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	_, had = a.all[q]
	delete(a.all, q)
	return had
}
