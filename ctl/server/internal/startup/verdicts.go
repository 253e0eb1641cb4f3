package startup

import (
	"context"
	"sync"
	"time"
)

// How long the verdict on unchanged files holds, although the metadata may have changed. Somebody is fixing a fault,
// and wants to see that soon.
const (
	lifeOfApproval = time.Minute
	lifeOfFault    = 5 * time.Second
)

// verdicts runs a slow trial, one at a time and beyond the timeout of whoever asked, and keeps its last result.
type verdicts struct {
	mu      sync.Mutex
	closed  bool
	running chan struct{} // closed at the end of the trial; nil if none runs
	about   string
	at      time.Time
	fault   error
}

// of returns the result of try for the input that about describes. A fault stays known until a trial has refuted it.
func (v *verdicts) of(ctx context.Context, about string, try func() error) (known bool, fault error) {
	for {
		running, fault := v.ask(about, try)
		if running == nil {
			return true, fault
		}
		select {
		case <-running:
		case <-ctx.Done():
			return fault != nil, fault
		}
	}
}

// ask returns the last fault of that input, and something to wait for unless the result is fresh.
func (v *verdicts) ask(about string, try func() error) (running <-chan struct{}, fault error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if about == v.about {
		fault = v.fault
		if age := time.Since(v.at); age < lifeOfFault || fault == nil && age < lifeOfApproval {
			return nil, fault
		}
	}
	if v.closed {
		return make(chan struct{}), fault // no trial will end
	}
	if v.running == nil {
		v.running = make(chan struct{})
		go v.run(about, try)
	}
	return v.running, fault
}

func (v *verdicts) run(about string, try func() error) {
	fault := try()
	v.mu.Lock()
	defer v.mu.Unlock()
	v.about, v.at, v.fault = about, time.Now(), fault
	close(v.running)
	v.running = nil
}

// close waits for the trial that runs, and starts no other.
func (v *verdicts) close() {
	v.mu.Lock()
	v.closed = true
	running := v.running
	v.mu.Unlock()
	if running != nil {
		<-running
	}
}
