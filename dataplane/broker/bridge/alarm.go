package bridge

import (
	"errors"
	"sync"
	"time"

	"warren/dataplane/door/amqp/amqpclient"
	"warren/metadata/base/clock"
)

// alarmEvery is the interval at which a run checks in the background whether it is blocked.
const alarmEvery = time.Second

// confirmStallLimit is how long a destination may answer no publish before the run counts as held up.
const confirmStallLimit = 30 * time.Second

// alarmWatch finds out why a run, which moves messages from a source to a destination, is blocked although both connections are open. It
// reports the reason through refused. It has its own goroutine, because a blocked run may be waiting in a write to the socket.
type alarmWatch struct {
	refused func(error)
	source  *amqpclient.Window

	mu                   sync.Mutex
	destination          *amqpclient.Conn
	reported             string    // the alarm last reported, until ended sees that it has gone
	awaitingConfirmSince time.Time // since when a confirm has been awaited; zero if none is
	noCreditSince        time.Time // since when a message has waited for credit; zero if none does
}

// lacksCredit notes whether the next message waits for credit from a destination of AMQP 1.0.
func (w *alarmWatch) lacksCredit(lacks bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !lacks {
		w.noCreditSince = time.Time{}
	} else if w.noCreditSince.IsZero() {
		w.noCreditSince = time.Now()
	}
}

// published notes that a confirm is now awaited.
func (w *alarmWatch) published() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.awaitingConfirmSince.IsZero() {
		w.awaitingConfirmSince = time.Now()
	}
}

// answered notes that publishes were answered; more says that others still wait.
func (w *alarmWatch) answered(more bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.awaitingConfirmSince = time.Time{}
	if more {
		w.awaitingConfirmSince = time.Now()
	}
}

// watchDestination switches the watch to the connection of a newly opened destination.
func (w *alarmWatch) watchDestination(destination *amqpclient.Conn) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.destination = destination
}

// start watches until the result is called.
func (w *alarmWatch) start() (stop func()) {
	done := make(chan struct{})
	var watching sync.WaitGroup
	watching.Go(func() {
		tick := time.NewTicker(alarmEvery)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				w.mu.Lock()
				w.report()
				w.mu.Unlock()
			case <-done:
				return
			}
		}
	})
	return func() {
		close(done)
		watching.Wait()
	}
}

// report reports whether the run is blocked, and passes the reason to refused if it is new. The caller holds mu.
func (w *alarmWatch) report() (blocked bool) {
	var alarm string
	if reason := w.destination.Blocked(); reason != "" {
		alarm = "the destination blocks publishers: " + reason
	} else if w.source.IsBlockedByAlarm() {
		alarm = "this node is low on memory, and takes no messages from the source"
	} else if !w.awaitingConfirmSince.IsZero() && time.Since(w.awaitingConfirmSince) >= confirmStallLimit {
		alarm = "the destination has confirmed nothing for " + clock.Words(confirmStallLimit)
	} else if !w.noCreditSince.IsZero() && time.Since(w.noCreditSince) >= confirmStallLimit {
		alarm = "the destination has granted no credit for " + clock.Words(confirmStallLimit)
	}
	if alarm != "" && alarm != w.reported {
		w.reported = alarm
		w.refused(errors.New(alarm))
	}
	return alarm != ""
}

// ended checks for an alarm as report does. It returns true once when the alarm that was reported last has gone.
func (w *alarmWatch) ended() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.report() || w.reported == "" {
		return false
	}
	w.reported = ""
	return true
}
