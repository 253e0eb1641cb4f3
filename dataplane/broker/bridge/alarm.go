package bridge

import (
	"errors"
	"sync"
	"time"

	"warren/dataplane/amqp"
)

// alarmEvery is how often a run looks whether its destination blocks publishers, beside each of its own steps.
const alarmEvery = time.Second

// alarmWatch reports an alarm that holds the run up. It has a goroutine, because the run itself then waits in a
// write to the socket.
type alarmWatch struct {
	refused func(error)
	source  *amqp.Window

	mu          sync.Mutex
	destination *amqp.Outbound
	reported    string // the alarm, until ended has seen it go
}

func (w *alarmWatch) follow(destination *amqp.Outbound) {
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
