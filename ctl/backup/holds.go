package backup

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"warren/ctl/backup/catalog"
	"warren/ctl/monitor/why"
	"warren/metadata/parameter"
)

// A hold is an entry in a restore's record (a global parameter) that keeps shovels and federation links from running while the restore is
// unfinished. A running shovel would take restored messages out of their queue before they are counted, and could publish them to routes
// that do not exist yet. The nodes enforce it, so it also applies to a shovel that somebody else defines meanwhile.

// A record lists at most maxHeldNames queues, whose names have at most maxHeldNameBytes bytes together. For further queues, it holds all queues
// of their virtual hosts.
const (
	maxHeldNames     = 5000
	maxHeldNameBytes = 128 << 10
)

// holdsOn lists queues by virtual host, within the limits of a record.
func holdsOn[Q any](queues []Q, nameOf func(Q) (vhost, name string)) map[string]*parameter.Hold {
	holds, size := map[string]*parameter.Hold{}, 0
	for i, q := range queues {
		vhost, name := nameOf(q)
		holds[vhost] = cmp.Or(holds[vhost], &parameter.Hold{})
		size += len(name)
		if i >= maxHeldNames || size > maxHeldNameBytes {
			holds[vhost] = &parameter.Hold{AllQueues: true}
		} else {
			holds[vhost].Queues = append(holds[vhost].Queues, name)
		}
	}
	return holds
}

// chooseHolds chooses the holds for the run's record: the shovels that read these queues must not run, nor must the shovels and federation
// upstreams ("movers") among movers. A restore of one queue has no holds, since it brings no routes that could be missing.
func (r *run) chooseHolds(queues []*destination, movers []catalog.Object) {
	if r.Queue != "" {
		return
	}
	r.holds = holdsOn(queues, func(q *destination) (string, string) { return q.VHost, q.Name.Name })
	for _, o := range movers {
		if catalog.IsTransfer(o) {
			h := cmp.Or(r.holds[o.VHost], &parameter.Hold{})
			r.holds[o.VHost], h.Movers = h, append(h.Movers, parameter.MoverName(o.Detail, o.Name))
		}
	}
}

// toBeFilled returns the queues that get messages from this attempt or a later one.
func (s *queueSet) toBeFilled() []*destination {
	return filter(s.all, func(q *destination) bool { return !q.skipped })
}

// releaseHolds rewrites the record so that it holds only the shovels and links that still have to wait. waiting are those that
// have not been created yet.
func (r *restoreJob) releaseHolds(ctx context.Context, waiting []catalog.Object) error {
	held := len(r.run.holds) > 0
	// While the restore is unfinished, all its queues stay held. With ForwardAnyway, only the queues that have failed do.
	queues := filter(r.queues.toBeFilled(), func(q *destination) bool {
		return r.forwarder.unfinished() && (!r.ForwardAnyway || q.failure != nil)
	})
	r.run.chooseHolds(queues, waiting)
	if !held {
		return nil
	}
	if err := r.run.record(ctx); err != nil {
		return fmt.Errorf("let the shovels and links run: %w", err)
	}
	return nil
}

// mustStillCreate reports whether an earlier attempt has held a shovel or upstream and ended before setting it, so that this attempt
// has to.
func (r *run) mustStillCreate(o catalog.Object) bool {
	return slices.ContainsFunc(r.earlier, func(e parameter.Restore) bool {
		return e.HoldsMover(o.VHost, o.Detail, o.Name)
	})
}

// readers returns the cluster's shovels that read a restored queue, except those that the restore creates itself.
func (f *forwarder) readers(present []catalog.Object) []catalog.Transfer {
	// The late objects are those that the restore creates after filling the queues.
	all := transfersOf(catalog.Without(slices.Clone(present), f.objects.late))
	return slices.DeleteFunc(all, func(t catalog.Transfer) bool { return len(readBy(t, f.queues.toBeFilled())) == 0 })
}

// reportHeldShovels tells the operator which of the cluster's shovels are stopped during the restore.
func (f *forwarder) reportHeldShovels() {
	if f.Queue != "" {
		return
	}
	for _, t := range f.readers(f.objects.present) {
		f.tellOperator("%s is in the cluster already, and waits until the restore is complete", catalog.Describe(t.Object))
	}
}

// noteOtherRestores names the unfinished restores that this one neither continues nor gives up.
func (r *run) noteOtherRestores() {
	for _, other := range r.others {
		var options []string
		for _, option := range other.Options {
			options = append(options, why.Quote(option))
		}
		r.note("the cluster has another unfinished restore, of backup %q. The shovels, links and due or dead messages "+
			"that it holds wait until you finish it: restore with %s and no other choice of queues",
			other.Backup, strings.Join(options, " "))
	}
}

// options are the command line options that select this run's backup and queues again.
func (r *run) options() []string {
	options := []string{"--id", r.Backup}
	for _, vhost := range r.VHosts {
		options = append(options, "--vhost", vhost)
	}
	if r.Queue != "" {
		options = append(options, "--queue", r.Queue)
	}
	if r.ToQueue != "" {
		options = append(options, "--to-queue", r.ToQueue)
	}
	if r.ResetExpiry {
		options = append(options, "--reset-expiry")
	}
	return options
}
