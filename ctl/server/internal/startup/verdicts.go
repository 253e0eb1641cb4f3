package startup

import (
	"context"
	"sync"
	"time"
)

// How long the result of a check is cached while its files are unchanged, although the metadata may have changed. A fault is cached only
// briefly, because an operator who fixes it wants to see the effect soon.
const (
	successTTL = time.Minute
	faultTTL   = 5 * time.Second
)

// slowCheckCache runs a slow check (a "trial"), such as the dry run of a node's definitions, and caches its last result. Only one trial runs at a
// time, and it continues after its caller's timeout, so that a later call can get the result.
type slowCheckCache struct {
	mu      sync.Mutex
	closed  bool
	running chan struct{} // closed at the end of the trial; nil if none runs
	about   string
	at      time.Time
	fault   error
}

// result returns the result of try for the input that the key about identifies. known is false if ctx ends before there is a result. An earlier
// fault is still returned then, until a trial has refuted it.
func (v *slowCheckCache) result(ctx context.Context, about string, try func() error) (known bool, fault error) {
	for {
		running, fault := v.cachedOrStart(about, try)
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

// cachedOrStart returns the cached fault for the input. Unless that result is fresh, it starts a trial if none runs, and also returns a channel to
// wait on.
func (v *slowCheckCache) cachedOrStart(about string, try func() error) (running <-chan struct{}, fault error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if about == v.about {
		fault = v.fault
		if age := time.Since(v.at); age < faultTTL || fault == nil && age < successTTL {
			return nil, fault
		}
	}
	if v.closed {
		return make(chan struct{}), fault // the channel is never closed, since no trial will run
	}
	if v.running == nil {
		v.running = make(chan struct{})
		go v.run(about, try)
	}
	return v.running, fault
}

func (v *slowCheckCache) run(about string, try func() error) {
	fault := try()
	v.mu.Lock()
	defer v.mu.Unlock()
	v.about, v.at, v.fault = about, time.Now(), fault
	close(v.running)
	v.running = nil
}

// close waits for the running trial, and prevents further ones.
func (v *slowCheckCache) close() {
	v.mu.Lock()
	v.closed = true
	running := v.running
	v.mu.Unlock()
	if running != nil {
		<-running
	}
}
