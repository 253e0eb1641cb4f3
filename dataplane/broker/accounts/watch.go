package accounts

import (
	"context"
	"maps"
	"regexp"
	"slices"
	"sync"
	"time"

	"warren/dataplane/broker/config"
)

const (
	// probeEvery is how often a service is tried, and probeIssuerEvery an issuer of tokens that answers.
	probeEvery       = 10 * time.Second
	probeIssuerEvery = time.Minute
	// probePause is the least time between two probes, however many logins fail and however many checks ask.
	probePause = time.Second
	// probePatience is how long a check waits for a probe. After that, the last result holds.
	probePatience = 250 * time.Millisecond
)

// Reach says whom the fault of a service keeps from logging in.
type Reach int

// The reaches of faults.
const (
	Nobody    Reach = iota // the issuer does not answer, and its keys are known
	SomeUsers              // those of one of several issuers
	AllUsers               // of that service
)

// Fault is a service of auth_backends that cannot be used.
type Fault struct {
	Service string
	Reason  string
	Reach   Reach
}

// history is what the questions of real clients have come to.
type history struct {
	failing  bool // the last one has failed
	failed   time.Time
	failure  error // the last
	answered bool  // ever
}

// watch is what a node knows of whether a service works. Only probes decide that: a login can fail for reasons of its
// own, and a node that is reported as out of service gets no logins that would show the recovery.
type watch struct {
	wanted chan struct{} // has a value if somebody wants a probe soon

	mu      sync.Mutex
	clients history
	fault   *Fault
	probed  time.Time     // when the last probe began that has ended
	ended   chan struct{} // closed when the next probe ends
}

func newWatch() *watch { return &watch{wanted: make(chan struct{}, 1), ended: make(chan struct{})} }

func (w *watch) want() {
	select {
	case w.wanted <- struct{}{}:
	default:
	}
}

// note takes the outcome of a client's question.
func (w *watch) note(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.clients.failing = err != nil
	if err != nil {
		w.clients.failed, w.clients.failure = time.Now(), err
	} else {
		w.clients.answered = true
	}
	if w.clients.failing != (w.fault != nil && w.fault.Reach == AllUsers) {
		w.want()
	}
}

// Watch probes the services until ctx ends.
func (c *Checker) Watch(ctx context.Context) {
	var watching sync.WaitGroup
	for _, a := range c.services {
		watching.Go(func() { a.keepProbing(ctx) })
	}
	watching.Wait()
}

func (a *asked) keepProbing(ctx context.Context) {
	for ctx.Err() == nil {
		a.probe(ctx)
		select {
		case <-time.After(probePause):
		case <-ctx.Done():
		}
		select {
		case <-time.After(a.interval() - probePause):
		case <-a.watch.wanted:
		case <-ctx.Done():
		}
	}
}

func (a *asked) interval() time.Duration {
	a.watch.mu.Lock()
	defer a.watch.mu.Unlock()
	if a.name == config.BackendOAuth2 && a.watch.fault == nil {
		return probeIssuerEvery
	}
	return probeEvery
}

// urlSecrets matches a URL, with its scheme, host and path as groups. Its user and its query may hold secrets.
var urlSecrets = regexp.MustCompile(`(https?://)(?:[^/\s]*@)?([^?\s"]*)(?:\?[^\s"]*)?`)

func (a *asked) probe(ctx context.Context) {
	w, began := a.watch, time.Now()
	w.mu.Lock()
	clients, before := w.clients, w.fault
	clients.failing = clients.failing && clients.failed.After(w.probed) || before != nil
	w.mu.Unlock()
	probing, cancel := context.WithTimeout(ctx, maxWait)
	defer cancel()
	reach, err := a.service.probe(probing, clients)
	if ctx.Err() != nil {
		return
	}
	var fault *Fault
	if err != nil {
		fault = &Fault{Service: a.name, Reason: urlSecrets.ReplaceAllString(err.Error(), "$1$2"), Reach: reach}
	}
	switch {
	case fault != nil && before == nil:
		a.log.Warn("authentication service unavailable", "service", a.name, "error", fault.Reason)
	case fault == nil && before != nil:
		a.log.Info("authentication service available again", "service", a.name)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.fault, w.probed = fault, began
	close(w.ended)
	w.ended = make(chan struct{})
}

// refresh asks for a probe if the last one is not recent, and returns what is closed at its end; nil: there is no need.
func (a *asked) refresh() <-chan struct{} {
	w, recent := a.watch, a.interval()/5
	w.mu.Lock()
	defer w.mu.Unlock()
	if time.Since(w.probed) < recent && (w.fault != nil || !w.clients.failed.After(w.probed)) {
		return nil
	}
	w.want()
	return w.ended
}

// Faults lists the services that cannot be used, while Watch runs. shut says that no entry of auth_backends is left
// with which anybody could log in.
func (c *Checker) Faults(ctx context.Context) (faults []Fault, shut bool) {
	patience := probePatience
	if end, ok := ctx.Deadline(); ok {
		patience = min(patience, time.Until(end)/4)
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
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
			down[name] = w.fault.Reach == AllUsers
		}
		w.mu.Unlock()
	}
	works := func(b config.AuthBackend) bool { return !down[b.Authn] && !down[b.Authz] }
	return faults, len(faults) > 0 && !slices.ContainsFunc(c.backends, works)
}
