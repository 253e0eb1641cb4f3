package accounts

import (
	"context"
	"maps"
	"regexp"
	"slices"
	"sync"
	"time"

	"warren/dataplane/broker/config"
	"warren/metadata/base/retry"
)

// This file tracks whether the external services work, by probing each of them periodically. The health checks report the result, so that a
// node through which nobody can log in is taken out of service. The permission checks use it to time the grace period, and to avoid
// requests that would hang.

const (
	// probeEvery is how often an external service is probed. probeIssuerEvery applies to an issuer of tokens while it works.
	probeEvery       = 10 * time.Second
	probeIssuerEvery = time.Minute
	// probePause is the least time between two probes, however many logins fail and however many checks ask.
	probePause = time.Second
	// probeWait is how long a health check waits for a probe before it uses the last result.
	probeWait = 250 * time.Millisecond
	// hangingFrom is the duration from which a failed request counts as having hung.
	hangingFrom = time.Second
)

// FaultScope says which users a service's fault prevents from logging in.
type FaultScope int

// The scopes of faults.
const (
	Nobody    FaultScope = iota // the issuer does not answer, but its keys are cached
	SomeUsers                   // the users of one of several issuers
	AllUsers                    // all users of that service
)

// Fault describes a service of auth_backends whose last probe has failed. Scope says whose logins fail as a result. That can be Nobody,
// because the node checks tokens with the keys that it has cached.
type Fault struct {
	Service string
	Reason  string
	Scope   FaultScope
}

// history summarises the outcomes of real clients' requests to a service.
type history struct {
	failing  bool // the last request failed
	failed   time.Time
	failure  error     // the error of the last failed request
	answered time.Time // when a request was last answered
}

// watch tracks the health of an external authentication service. Only probes decide whether the service works: a login can fail for reasons
// of its own, and a node that is reported as out of service gets no logins that would show the recovery.
type watch struct {
	wanted chan struct{} // signals that a probe is wanted soon

	mu      sync.Mutex
	clients history
	fault   *Fault
	changed time.Time     // when the present fault began, or the last one ended
	hanging time.Time     // until when the service is expected to hang
	probed  time.Time     // when the last completed probe began
	ended   chan struct{} // closed when the next probe ends
}

func newWatch() *watch { return &watch{wanted: make(chan struct{}, 1), ended: make(chan struct{})} }

func (w *watch) want() {
	select {
	case w.wanted <- struct{}{}:
	default:
	}
}

// note records the outcome of a client's request, and asks for a probe if that contradicts the known state.
func (w *watch) note(began time.Time, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.noteIfHung(began, err)
	w.clients.failing = err != nil
	if err != nil {
		w.clients.failed, w.clients.failure = time.Now(), err
	} else {
		w.clients.answered = time.Now()
	}
	if w.clients.failing != (w.fault != nil && w.fault.Scope == AllUsers) {
		w.want()
	}
}

// noteIfHung records whether a request or probe has hung. The caller holds mu.
func (w *watch) noteIfHung(began time.Time, err error) {
	if took := time.Since(began); err == nil {
		w.hanging = time.Time{}
	} else if took >= hangingFrom {
		w.hanging = time.Now().Add(probeEvery + requestTimeout + probePause) // until the next probe has ended
	}
}

// hangs reports whether a request would probably hang.
func (w *watch) hangs() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return time.Now().Before(w.hanging)
}

// unansweredSince returns when the grace period began for a cached permission that the service has just failed to renew. first is the
// previous result for that permission, or zero if this is its first failure. If the probes have found a fault, the grace period counts from
// the beginning of that fault, so a client that was idle then gets no more time than the others.
func (w *watch) unansweredSince(first time.Time) time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case w.fault != nil:
		return w.changed
	case first.IsZero(), first.Before(w.changed): // in the second case, first belongs to an earlier outage
		return time.Now()
	}
	return first
}

// Watch probes the services until ctx ends.
func (c *Checker) Watch(ctx context.Context) {
	var watching sync.WaitGroup
	for _, a := range c.services {
		watching.Go(func() { a.keepProbing(ctx) })
	}
	watching.Wait()
}

// keepProbing probes the service at intervals, and sooner on request, until ctx ends.
func (a *askedService) keepProbing(ctx context.Context) {
	for ctx.Err() == nil {
		a.probe(ctx)
		retry.Sleep(ctx, probePause)
		select {
		case <-time.After(a.interval() - probePause):
		case <-a.watch.wanted:
		case <-ctx.Done():
		}
	}
}

func (a *askedService) interval() time.Duration {
	a.watch.mu.Lock()
	defer a.watch.mu.Unlock()
	if a.name == config.BackendOAuth2 && a.watch.fault == nil {
		return probeIssuerEvery
	}
	return probeEvery
}

// urlSecrets matches a URL, with its scheme, host and path as groups. Its user and its query may hold secrets.
var urlSecrets = regexp.MustCompile(`(https?://)(?:[^/\s]*@)?([^?\s"]*)(?:\?[^\s"]*)?`)

// probe probes the service once, records and logs the result, and wakes those who wait for it.
func (a *askedService) probe(ctx context.Context) {
	w, began := a.watch, time.Now()
	w.mu.Lock()
	clients, before := w.clients, w.fault
	// The service's probe is more thorough after a failure. A failure counts if a client has met it since the last probe, or if the service
	// has a fault already.
	clients.failing = clients.failing && clients.failed.After(w.probed) || before != nil
	w.mu.Unlock()
	probing, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	reach, err := a.service.probe(probing, clients)
	if ctx.Err() != nil {
		return
	}
	var fault *Fault
	if err != nil {
		fault = &Fault{Service: a.name, Reason: urlSecrets.ReplaceAllString(err.Error(), "$1$2"), Scope: reach}
	}
	switch {
	case fault != nil && before == nil:
		a.log.Warn("authentication service unavailable", "service", a.name, "error", fault.Reason)
	case fault == nil && before != nil:
		a.log.Info("authentication service available again", "service", a.name)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if (fault == nil) != (before == nil) {
		w.changed = time.Now()
	}
	w.noteIfHung(began, err)
	w.fault, w.probed = fault, began
	close(w.ended)
	w.ended = make(chan struct{})
}

// refresh asks for a probe unless the last one is recent. A recent probe that found no fault does not count if a client's request has
// failed since. refresh returns a channel that is closed when the probe ends, or nil if none is needed.
func (a *askedService) refresh() <-chan struct{} {
	// A probe counts as recent for a fifth of the interval. So a health check gets a fresher result than the periodic probes give, and
	// frequent checks still share one probe.
	w, recent := a.watch, a.interval()/5
	w.mu.Lock()
	defer w.mu.Unlock()
	if time.Since(w.probed) < recent && (w.fault != nil || !w.clients.failed.After(w.probed)) {
		return nil
	}
	w.want()
	return w.ended
}

// ProbeBackends probes the services anew, and reports whether some entry of auth_backends works, so that somebody could log in. A service whose
// probe has not ended when ctx ends counts as not working.
func (c *Checker) ProbeBackends(ctx context.Context) bool {
	began, works := time.Now(), map[string]bool{config.BackendInternal: true}
	for _, a := range c.services {
		a.watch.want()
	}
	for name, a := range c.services {
		works[name] = a.watch.worksAfter(ctx, began)
	}
	return slices.ContainsFunc(c.backends, func(b config.AuthBackend) bool { return works[b.Authn] && works[b.Authz] })
}

// worksAfter waits for a probe that has started at or after began, and reports whether any user can log in with the service. It returns
// false if ctx ends first.
func (w *watch) worksAfter(ctx context.Context, began time.Time) bool {
	for {
		w.mu.Lock()
		probed, fault, ended := w.probed, w.fault, w.ended
		w.mu.Unlock()
		if !probed.Before(began) {
			return fault == nil || fault.Scope != AllUsers
		}
		if ctx.Err() != nil {
			return false
		}
		select {
		case <-ended:
		case <-ctx.Done():
		}
	}
}

// Faults lists the services whose last probe has failed, after a short wait for fresh probes. It needs Watch to be running. shut is true if
// no entry of auth_backends is left with which anybody could log in.
func (c *Checker) Faults(ctx context.Context) (faults []Fault, shut bool) {
	timeout := probeWait
	if end, ok := ctx.Deadline(); ok {
		// The wait takes at most a quarter of the caller's time, so that a hanging service does not make the health check itself time out.
		timeout = min(timeout, time.Until(end)/4)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var probes []<-chan struct{}
	for _, a := range c.services {
		if ended := a.refresh(); ended != nil {
			probes = append(probes, ended)
		}
	}
	for _, ended := range probes {
		select {
		case <-ended:
		case <-ctx.Done():
		}
	}
	down := map[string]bool{}
	for _, name := range slices.Sorted(maps.Keys(c.services)) {
		w := c.services[name].watch
		w.mu.Lock()
		if w.fault != nil {
			faults = append(faults, *w.fault)
			down[name] = w.fault.Scope == AllUsers
		}
		w.mu.Unlock()
	}
	works := func(b config.AuthBackend) bool { return !down[b.Authn] && !down[b.Authz] }
	return faults, len(faults) > 0 && !slices.ContainsFunc(c.backends, works)
}
