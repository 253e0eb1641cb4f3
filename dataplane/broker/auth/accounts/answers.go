package accounts

import (
	"sync"
	"time"

	"warren/dataplane/broker/auth/rights"
	"warren/dataplane/door"
)

// maxAnswers bounds the permissions that are remembered for one login.
const maxAnswers = 1024

// answers are the permissions that a login was found to have. They are asked for with each message.
type answers struct {
	mu  sync.Mutex
	all map[door.Question]grant
}

// grant is a permission that a login was given.
type grant struct {
	given time.Time
	until time.Time // then the service is asked again
	// unanswered is since when the service has failed to renew it; zero: it has not failed.
	unanswered time.Time
}

func (a *answers) has(q door.Question) bool {
	g, _ := a.get(q)
	return time.Now().Before(g.until)
}

// get also returns a grant that is due for renewal.
func (a *answers) get(q door.Question) (grant, bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	g, ok := a.all[q]
	return g, ok
}

func (a *answers) add(q door.Question, until time.Time) {
	a.put(q, grant{given: time.Now(), until: until})
}

func (a *answers) put(q door.Question, g grant) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.all == nil {
		a.all = map[door.Question]grant{}
	}
	if _, known := a.all[q]; !known && len(a.all) >= maxAnswers {
		a.evict()
	}
	a.all[q] = g
}

// evict drops one grant, if possible that of a routing key: the other keys need the grant of their exchange.
// Grants to read go last, because their loss has to be noticed for the consumers' sake.
func (a *answers) evict() {
	var victim door.Question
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

func (a *answers) drop(q door.Question) (had bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	_, had = a.all[q]
	delete(a.all, q)
	return had
}
