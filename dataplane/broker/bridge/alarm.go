package bridge

import (
	"errors"
	"sync"
	"time"

	"warren/dataplane/amqp/outbound"
)

// alarmEvery is how often a run looks whether its destination blocks publishers, beside each of its own steps.
const alarmEvery = time.Second

// confirmStallLimit is how long a destination may answer no publish before the run counts as held up.
const confirmStallLimit = 30 * time.Second

// alarmWatch reports an alarm that holds the run up. It has a goroutine, because the run itself then waits in a
// write to the socket.
type alarmWatch struct {
	refused func(error)
	source  *outbound.Window

	mu          sync.Mutex
	destination *outbound.Conn
	reported    string    // the alarm, until ended has seen it go
	awaited     time.Time // since when a confirm is due; zero: none is
	noCredit    time.Time // since when a message waits for credit; zero: none does
}

func (w *alarmWatch) lacksCredit(lacks bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !lacks {
		w.noCredit = time.Time{}
	} else if w.noCredit.IsZero() {
		w.noCredit = time.Now()
	}
}

// published notes that a confirm is due.
func (w *alarmWatch) published() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.awaited.IsZero() {
		w.awaited = time.Now()
	}
}

// answered notes that publishes were answered; more says that others still wait.
func (w *alarmWatch) answered(more bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.awaited = time.Time{}
	if more {
		w.awaited = time.Now()
	}
}

func (w *alarmWatch) follow(destination *outbound.Conn) {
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

// report needs the lock.
func (w *alarmWatch) report() (blocked bool) {
	var alarm string
	if reason := w.destination.Blocked(); reason != "" {
		alarm = "the destination blocks publishers: " + reason
	} else if w.source.Starved() {
		alarm = "this node is low on memory, and takes no messages from the source"
	} else if !w.awaited.IsZero() && time.Since(w.awaited) >= confirmStallLimit {
		alarm = "the destination has confirmed nothing for " + confirmStallLimit.String()
	} else if !w.noCredit.IsZero() && time.Since(w.noCredit) >= confirmStallLimit {
		alarm = "the destination has granted no credit for " + confirmStallLimit.String()
	}
	if alarm != "" && alarm != w.reported {
		w.reported = alarm
		w.refused(errors.New(alarm))
	}
	return alarm != ""
}

// ended reports a new alarm, and returns true once for each that is over.
func (w *alarmWatch) ended() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.report() || w.reported == "" {
		return false
	}
	w.reported = ""
	return true
}
