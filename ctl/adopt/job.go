package adopt

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/dataplane/broker/bridge"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

const (
	// glance is the time between two looks at the record, and between two attempts while clients wait.
	glance = 50 * time.Millisecond
	// rest is the least time between two sweeps, and between other attempts.
	rest = time.Second
	// copyRounds ends the copying where publishers are as fast as the mover.
	copyRounds = 10
	// cutPatience is how long a cut may keep failing before publishers are let in again; cutLimit, how long one attempt may take.
	cutPatience = 5 * time.Second
	cutLimit    = 30 * time.Second
	// obeyLimit is how long nodes have to close their clients' connections.
	obeyLimit = 10 * time.Second
)

// job is the work for one virtual host, on the node that the metadata name.
type job struct {
	*Service
	vhost    string
	term     uint64
	progress *bridge.Progress
	version  uint64    // of the record in the last step
	since    time.Time // when the first step with that version began
}

// Job moves the messages of the virtual host of p, whatever the later versions of p ask for.
func (s *Service) Job(p *state.Parameter) bridge.Job {
	j := &job{Service: s, vhost: p.Vhost, term: p.Term}
	return bridge.Job{
		Key: bridge.Key{Kind: p.Component, VHost: p.Vhost, Name: p.Name}, Version: strconv.FormatUint(p.Term, 10), Retry: glance, Run: j.run,
	}
}

// pause waits, and says whether ctx goes on.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

func (j *job) run(ctx context.Context, progress *bridge.Progress) error {
	j.progress = progress
	for ctx.Err() == nil {
		r, err := j.record(j.vhost)
		if errors.Is(err, errNotAdopted) || err == nil && r.term != j.term {
			<-ctx.Done() // the node is about to end this job
			break
		}
		if err == nil {
			err = j.step(ctx, r)
		}
		if err != nil {
			return err
		}
	}
	return ctx.Err()
}

// step does what a version of the record asks for, until there is another version.
func (j *job) step(ctx context.Context, r record) error {
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	watching.Go(func() {
		for pause(ctx, glance) {
			if p := j.parameter(j.vhost); p == nil || p.Version != r.version {
				cancel()
			}
		}
	})
	if r.version != j.version {
		j.version, j.since = r.version, time.Now()
		j.Log.Info("adoption phase begins", "vhost", j.vhost, "home", r.home(), "phase", r.Phase, "withheld", len(r.Withheld))
	} else if r.Phase != parameter.Cutting {
		pause(ctx, rest)
	}
	next, err := j.work(ctx, r)
	if err != nil && ctx.Err() == nil && j.overdue(r) {
		return errors.Join(err, j.retreat(ctx, r))
	}
	if err == nil {
		j.progress.Connected("", "")
		r.Adoption = next
		_, err = j.Propose(ctx, r.update())
	}
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// overdue says whether clients have waited long enough for a cut that fails.
func (j *job) overdue(r record) bool {
	return r.Phase == parameter.Cutting && time.Since(j.since) > cutPatience
}

// work carries out a phase and returns the next one.
func (j *job) work(ctx context.Context, r record) (next parameter.Adoption, err error) {
	if r.Phase == parameter.Cutting {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, cutLimit)
		defer cancel()
	}
	if r.Phase == parameter.Preparing {
		j.progress.Recount()
	}
	from, to := j.sides(r)
	if r.Phase == parameter.Settled {
		from, to = to, from
	}
	c, err := j.connect(ctx, from, to)
	if err != nil {
		return next, err
	}
	defer c.close()
	c.refused = func(why error) bool {
		j.progress.Refused(why)
		return !j.overdue(r)
	}
	if err := j.obeyed(ctx, r); err != nil {
		return next, err
	}
	if r.Phase == parameter.Settled {
		return next, j.sweep(ctx, c, from)
	}
	queues, err := align(ctx, from, to)
	if err != nil {
		return next, err
	}
	switch r.Phase {
	case parameter.Cutting:
		return r.SettledAt(!r.Here), drain(ctx, c, queues)
	case parameter.Copying:
		if err := copyAhead(ctx, c, from, queues, r.Withheld); err != nil {
			return next, err
		}
	}
	return prepare(ctx, c, from, queues, r.Adoption)
}

func (j *job) connect(ctx context.Context, from, to side) (c *carrier, err error) {
	c = &carrier{moved: j.progress.Moved}
	if o, back := to.(old); back {
		if c.impersonates, err = o.impersonates(ctx); err != nil {
			return nil, err
		}
	}
	if c.from, err = from.dial(ctx); err != nil {
		return nil, err
	}
	if c.to, err = to.dial(ctx); err != nil {
		c.from.Close()
		return nil, err
	}
	return c, nil
}

// obeyed waits until no node that is up has a client that an earlier version of the record let in on other terms.
func (j *job) obeyed(ctx context.Context, r record) error {
	ctx, cancel := context.WithTimeout(ctx, obeyLimit)
	defer cancel()
	var nodes []*state.Node
	j.View(func(s *state.State) { nodes = s.Nodes() })
	for _, n := range nodes {
		for n.Status.Up() {
			answer, err := admin.AdoptionOfNode.Ask(ctx, j.Node(n.Name), admin.AdoptionVersion{VHost: j.vhost, Version: r.version})
			if err != nil {
				return fmt.Errorf("wait for node %s to close its clients' connections: %w", n.Name, err)
			}
			if answer.Obeys {
				break
			}
			if !pause(ctx, glance/10) {
				return fmt.Errorf("node %s has not closed its clients' connections yet", n.Name)
			}
		}
	}
	return nil
}

// sweep brings home what arrives in the other cluster, such as delayed messages. It returns only with an error.
func (j *job) sweep(ctx context.Context, c *carrier, from side) error {
	if err := c.weigh(ctx, from); err != nil {
		return err
	}
	for {
		began := time.Now()
		all, err := from.queues(ctx, false)
		if err != nil {
			return err
		}
		found, err := c.round(ctx, names(all, queue.moves))
		if err != nil {
			return err
		}
		j.progress.Connected("", "")
		wait := rest
		if found == 0 { // looking at many queues must not keep a cluster busy
			wait = min(max(rest, 10*time.Since(began)), time.Minute)
		}
		if !pause(ctx, wait) {
			return ctx.Err()
		}
	}
}

// prepare finds what would make a cut fail, before any client notices, and chooses the queues that are copied ahead. Others may have
// grown when that is done.
func prepare(ctx context.Context, c *carrier, home side, queues []string, a parameter.Adoption) (parameter.Adoption, error) {
	all, err := home.queues(ctx, true)
	if err != nil {
		return a, err
	}
	ready := make([]uint64, len(queues)) // the listed figures include what is unacknowledged, but are seconds old
	err = eachQueue(ctx, c.from, queues, func(q amqp.Queue) error {
		if i, ok := slices.BinarySearch(queues, q.Name); ok {
			ready[i] = uint64(q.Messages)
		}
		return nil
	})
	if err != nil {
		return a, err
	}
	for n, q := range all {
		if i, ok := slices.BinarySearch(queues, q.Name); ok {
			all[n].Messages = max(q.Messages, ready[i])
		}
	}
	a.Phase = parameter.Cutting
	if more := long(except(all, func(q queue) bool { _, ok := slices.BinarySearch(a.Withheld, q.Name); return ok })); len(more) > 0 {
		a.Phase, a.Withheld = parameter.Copying, slices.Sorted(slices.Values(slices.Concat(a.Withheld, more)))
	}
	return a, c.find(ctx, queues)
}

// copyAhead empties the withheld queues, as far as their publishers let it.
func copyAhead(ctx context.Context, c *carrier, from side, queues, withheld []string) error {
	if err := c.weigh(ctx, from); err != nil {
		return err
	}
	queues = except(queues, func(name string) bool { _, ok := slices.BinarySearch(withheld, name); return !ok })
	var keeping sync.WaitGroup
	defer keeping.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	keeping.Go(func() { c.keep(ctx, queues) })
	for range copyRounds {
		if found, err := c.round(ctx, queues); err != nil || found <= cutMessages {
			return err
		}
	}
	return nil
}

// drain empties queues that no client uses. Only a round that finds nothing ends it: dead letters go from queue to queue meanwhile.
func drain(ctx context.Context, c *carrier, queues []string) error {
	for {
		if found, err := c.round(ctx, queues); err != nil || found == 0 {
			return err
		}
	}
}

// retreat lets publishers in again when a cut keeps failing. Any queue may have lost its oldest messages to the other cluster by then, and
// each such queue exists in this one.
func (j *job) retreat(ctx context.Context, r record) error {
	all, err := j.here(r).queues(ctx, false)
	if err == nil {
		r.Phase, r.Withheld = parameter.Copying, names(all, queue.moves)
		_, err = j.Propose(ctx, r.update())
	}
	return err
}
