package accounts

import (
	"sync"
	"time"

	"warren/dataplane/amqp"
)

// maxAnswers bounds the permissions that are remembered for one login.
const maxAnswers = 1024

// answers are the permissions that a login was found to have. They are asked for with each message.
type answers struct {
	mu  sync.Mutex
	all map[amqp.Question]time.Time // until when
}

func (a *answers) has(q amqp.Question) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	until, ok := a.all[q]
	return ok && time.Now().Before(until)
}

func (a *answers) add(q amqp.Question, until time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.all == nil || len(a.all) >= maxAnswers {
		a.all = map[amqp.Question]time.Time{}
	}
	a.all[q] = until
}
